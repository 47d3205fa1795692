package exchange

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/p2p/penalty"
	"grapevine/internal/p2p/request"
	"grapevine/internal/test/testkit"
)

func TestMain(m *testing.M) { os.Exit(testkit.Run(m)) }

var (
	testNetwork = block.ID{7}
	errReset    = errors.New("stream reset")
)

// world joins peers by pipes, which have no buffers.
type world struct {
	t     *testing.T
	peers sync.Map // by key
	count byte
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Hour) }) // for sources that sleep
		test(t, &world{t: t})
	})
}

// peer is the request.Network, the Signer and the Holder of an Exchange.
type peer struct {
	w        *world
	key      sig.Key
	exchange *Exchange
	dir      string
	store    *snapshots.Store
	log      testkit.Buffer
	incoming chan request.Stream

	downlink places // its streams share it
	byteTime time.Duration
	signTime time.Duration
	diskErr  error

	isDown    atomic.Bool
	penalties atomic.Int32 // that others have given it
	asked     atomic.Int32
}

// add adds a peer that answers nothing.
func (w *world) add() *peer {
	w.count++
	p := &peer{w: w, key: sig.NewKey([32]byte{w.count}), dir: w.t.TempDir(), incoming: make(chan request.Stream), downlink: places{each: 1}}
	p.store = testkit.Must(snapshots.Open(p.dir, func(int64) error { return p.diskErr }))
	p.exchange = New(p, testNetwork, slog.New(slog.NewTextHandler(&p.log, nil)))
	p.exchange.Signer, p.exchange.Holder = p, p
	w.peers.Store(p.id(), p)
	return p
}

// addSource adds an honest peer with a snapshot.
func (w *world) addSource(chunks, size int) *peer {
	p := w.add()
	draft := testkit.Must(p.store.NewDraft(certificate.State{Height: 9}, nil))
	for i := range chunks {
		testkit.NoError(w.t, draft.Append(chunkAt(i, size)))
	}
	testkit.Must(draft.Commit(snapshots.Signed{}))
	go p.exchange.Run(w.t.Context())
	return p
}

func chunkAt(index, size int) []byte { return bytes.Repeat([]byte{byte(index + 1)}, size) }

// addFaulty adds a peer that answers by a function.
func (w *world) addFaulty(answer func(r Request, to io.Writer)) *peer {
	p := w.add()
	serve := func(s request.Stream) {
		defer s.Close()
		if r, err := ReadRequest(s); err == nil {
			answer(r, s)
		}
	}
	go func() {
		for {
			select {
			case s := <-p.incoming:
				go serve(s)
			case <-w.t.Context().Done():
				return
			}
		}
	}()
	return p
}

func (w *world) peer(key block.PublicKey) *peer {
	p, _ := w.peers.Load(key)
	return p.(*peer)
}

func (p *peer) id() block.PublicKey                    { return p.key.Public() }
func (p *peer) snapshot() *snapshots.Snapshot          { return p.store.All()[0] }
func (p *peer) Find(hash block.ID) *snapshots.Snapshot { return p.store.Find(hash) }
func (p *peer) Neighbours() []block.PublicKey          { return nil }
func (p *peer) Incoming() <-chan request.Stream        { return p.incoming }

func (p *peer) Penalize(member block.PublicKey, _ penalty.Offence, _ string) {
	p.w.peer(member).penalties.Add(1)
}

func (p *peer) Offers() ([]Offer, error) {
	return []Offer{{9, p.snapshot().Hash, certificate.Signatures{p.id(): {1}}}}, nil
}

func (p *peer) SignOutcome(height uint64) (certificate.Outcome, block.Signature, error) {
	if height > 9 {
		return certificate.Outcome{}, block.Signature{}, NotYet
	}
	time.Sleep(p.signTime)
	outcome := certificate.Outcome{State: certificate.State{Height: height, Hash: make([]byte, certificate.MaxHash)}}
	return outcome, certificate.OfOutcome(outcome).Sign(p.key, testNetwork), nil
}

func (p *peer) Open(ctx context.Context, member block.PublicKey) (request.Stream, error) {
	other := p.w.peer(member)
	other.asked.Add(1)
	near, far := &pipe{self: p, other: other}, &pipe{self: other, other: p}
	near.in, far.out = io.Pipe()
	far.in, near.out = io.Pipe()
	select {
	case other.incoming <- far:
		return near, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// send sends a request, and leaves the answer to the caller.
func (p *peer) send(to *peer, r Request) (request.Stream, error) {
	s, err := p.Open(p.w.t.Context(), to.id())
	if err != nil {
		return nil, err
	}
	return s, errors.Join(r.Write(s), s.CloseWrite())
}

type pipe struct {
	self, other *peer
	in          *io.PipeReader
	out         *io.PipeWriter
}

func (s *pipe) Member() block.PublicKey { return s.other.id() }
func (s *pipe) CloseWrite() error       { return s.out.Close() }
func (s *pipe) Close() error            { return errors.Join(s.out.Close(), s.in.Close()) }

func (s *pipe) Reset() error {
	return errors.Join(s.out.CloseWithError(errReset), s.in.CloseWithError(errReset))
}

func (s *pipe) Read(p []byte) (int, error) {
	n, err := s.in.Read(p)
	release, _ := s.self.downlink.take(context.Background(), s.self.id())
	defer release()
	time.Sleep(time.Duration(n) * s.self.byteTime)
	return n, err
}

func (s *pipe) Write(p []byte) (int, error) {
	if s.self.isDown.Load() {
		return 0, errReset
	}
	return s.out.Write(p)
}
