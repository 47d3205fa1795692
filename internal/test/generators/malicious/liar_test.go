package malicious

import (
	"bytes"
	"context"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/hooks/intercept"
	streams "grapevine/internal/p2p/request"
	"grapevine/internal/test/generators/explore"
	"grapevine/p2p/wire"
)

// liar is the member's part in state/1.
type liar struct {
	w   *world
	dir string

	mu          sync.Mutex
	ctx         context.Context // of the member's node
	network     streams.Network
	faults      []string
	rng         *rand.Rand
	firstOffers []exchange.Offer
	forged      map[block.ID]*certificate.Manifest
}

// forgedChunk is the content of all forged snapshots. The application would take it for the state at height 1.
var forgedChunk = append([]byte{7: 1}, make([]byte, 200)...)

func (l *liar) hooks() intercept.Hooks {
	return intercept.Hooks{
		Penalty: func(wire.PeerID, string, string) bool { return true },
		Answer:  func(s streams.Stream) streams.Stream { return &heldStream{Stream: s, liar: l} },
		Requests: func(ctx context.Context, network streams.Network) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.ctx, l.network = ctx, network
		},
	}
}

func (l *liar) adopt(s stateStep) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults, l.rng = s.Faults, newRand(s.Seed, 0)
}

// heldStream holds back the answer of the member's node until it is complete.
type heldStream struct {
	streams.Stream
	liar            *liar
	request, answer bytes.Buffer
}

func (s *heldStream) Read(p []byte) (int, error) {
	n, err := s.Stream.Read(p)
	s.request.Write(p[:n])
	return n, err
}

func (s *heldStream) Write(p []byte) (int, error) { return s.answer.Write(p) }

func (s *heldStream) Close() error {
	l := s.liar
	asked, err := exchange.ReadRequest(&s.request)
	l.w.must(err)
	answer, err := exchange.ReadAnswer(&s.answer)
	l.w.must(err)

	l.mu.Lock()
	defer l.mu.Unlock()
	r := &reply{Answer: answer, body: s.answer.Bytes(), liar: l, rng: newRand(l.rng.Uint64(), 0)}
	l.alter(asked, r)
	go r.sendOn(l.ctx, s.Stream)
	return nil
}

func (l *liar) alter(asked exchange.Request, r *reply) {
	if l.firstOffers == nil {
		l.firstOffers = slices.Clone(r.Offers)
	}
	if m := l.forged[asked.Manifest]; m != nil {
		r.body = forgedChunk
		if asked.Kind == exchange.KindManifest {
			r.body = m.Bytes()
		}
		r.Answer = exchange.Answer{Size: len(r.body)}
		return
	}

	faults := slices.DeleteFunc(slices.Clone(stateFaults), func(f stateFault) bool {
		return f.kind != asked.Kind || !slices.Contains(l.faults, f.name)
	})
	hasContent := r.Refusal == 0 || r.Outcome != nil // a plain member's outcome comes with a refusal
	if len(faults) > 0 && hasContent {
		fault := oneOf(r.rng, faults...)
		explore.Count(fault.name, 1)
		fault.alter(r)
	}
}

// forge returns the hash of a false manifest for the state of a true one. The hash is the lower one, which would win a tie.
func (l *liar) forge(genuine block.ID) block.ID {
	s := snapshotsIn(l.dir).Find(genuine)
	if s == nil {
		return block.ID{1}
	}

	m := &certificate.Manifest{State: s.Manifest.State}
	for range 100 {
		m.Chunks = append(m.Chunks, certificate.ChunkOf(forgedChunk))
		if hash := m.Hash(); bytes.Compare(hash[:], genuine[:]) < 0 {
			break
		}
	}
	l.forged[m.Hash()] = m
	return m.Hash()
}

func snapshotsIn(home string) *snapshots.Store {
	store, _ := snapshots.Open(filepath.Join(home, homefile.Snapshots), nil) // the node may be deleting one
	return store
}

// client returns the means to ask as an honest peer does.
func (l *liar) client() exchange.Peers {
	return exchange.New(l.network, l.w.genesis.ID(), slog.New(slog.DiscardHandler))
}

// floodStreams is the number of requests that a flood keeps open at each peer. It is above a peer's limit.
const floodStreams = 20

// flood floods some peers until ctx is done.
func (l *liar) flood(ctx context.Context, f stateFlood, victims []*peer) (flooded int) {
	var flooding sync.WaitGroup
	defer flooding.Wait()
	for _, p := range victims {
		key, held := keyOf(p.number).Public(), snapshotsIn(p.config.Dir).All()
		if len(held) == 0 {
			continue
		}
		offer := exchange.Offer{Height: held[0].Height(), Manifest: held[0].Hash}

		flooded++
		for i := range floodStreams {
			flooding.Go(func() {
				for rng := newRand(uint64(i), 0); sleep(ctx, 10*time.Millisecond); {
					l.send(ctx, key, f.draw(rng, offer), f)
				}
			})
		}
	}
	return flooded
}

func (l *liar) send(ctx context.Context, to block.PublicKey, r exchange.Request, f stateFlood) {
	s, err := l.network.Open(ctx, to)
	if err != nil {
		return
	}
	defer s.Reset()
	defer context.AfterFunc(ctx, func() { s.Reset() })()

	if r.Write(s) == nil && s.CloseWrite() == nil {
		f.finish(ctx, s)
	}
}
