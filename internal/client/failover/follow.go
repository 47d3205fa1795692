package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/refusal"
)

// heartbeatTimeout is how long a stream may be silent before the client reconnects. A peer sends a heartbeat every 20 s.
const heartbeatTimeout = 30 * time.Second

// follower is the state of a stream that continues at other peers.
type follower struct {
	tour       *tour
	stream     Stream
	begun      bool          // the cursor has been compared with the height of the chain
	next       atomic.Uint64 // the first height that was not delivered; 0: the next block of the chain
	delivering atomic.Bool   // the reader has an item, so the peer is not the cause of a standstill
	reopened   bool          // since the last progress, the stream was opened again after a refusal of the credentials
}

func (p *Peers) newFollower(s Stream) *follower {
	f := &follower{tour: p.newTour(), stream: s}
	f.next.Store(s.From.Height)
	if s.isRange() {
		f.next.CompareAndSwap(0, 1)
	}
	return f
}

func (f *follower) progress() {
	f.tour.progress()
	f.reopened = false
}

// deliver passes the item of a height to the reader, and reports whether the reader continues.
func (f *follower) deliver(height uint64, yield func() bool) bool {
	f.progress()
	f.next.Store(height + 1)
	f.delivering.Store(true)
	defer f.delivering.Store(false)
	return yield()
}

// overtaken is the reason to leave a peer for the one with this index.
type overtaken int

func (o overtaken) Error() string { return fmt.Sprintf("peer %d has the next block", int(o)) }

// errNoHeartbeat is the reason to open a stream again. It is no failure of the peer, since the oldest releases send no heartbeats.
var errNoHeartbeat = errors.New("the stream has no heartbeat")

// run calls read with one peer after another, until it returns nil or the tour is over.
func (f *follower) run(ctx context.Context, read func(context.Context, *apicall.Node) error) error {
	if err := f.tour.begin(ctx); err != nil {
		return err
	}
	for {
		err := f.readFromPeer(ctx, read)
		other, isOvertaken := errors.AsType[overtaken](err)
		switch {
		case err == nil:
			return nil
		case isOvertaken:
			f.tour.moveTo(int(other))
		case err == errNoHeartbeat:
			f.tour.rotate()
		case connect.CodeOf(err) == connect.CodeUnauthenticated && !f.reopened: // the certificate may have been renewed
			f.reopened = true
		default:
			if err := f.tour.fail(ctx, err); err != nil {
				return err
			}
		}
	}
}

// checkPeer compares the status of the peer in use with the stream's cursor. It needs nothing of the peer's release.
func (f *follower) checkPeer(ctx context.Context) error {
	t, p := f.tour, f.tour.peers
	from := f.stream.From

	err := t.attempt(ctx, 0, func(ctx context.Context, _ *apicall.Node) error {
		_, err := p.status(ctx, t.at)
		return err
	})
	isOptional := p.alone && from.Network == ""
	if isOptional && wasRefused(err) { // a proxy may allow only the stream
		return nil
	}
	if err != nil {
		return err
	}

	if !strings.HasPrefix(p.Network(), from.Network) {
		return final{errkind.Invalidf("the node at %s %s: its genesis is %.16s, and the checkpoint's is %s",
			p.nodes[t.at].Conn.Addr, refusal.OtherChain, p.Network(), from.Network)}
	}

	warning := refusal.BeyondTip(from.Height, from.Index, p.Height())
	if warning != "" && !f.begun {
		f.stream.Warn(warning)
	}
	f.begun = true

	if !p.alone {
		f.next.CompareAndSwap(0, p.Height()+1) // another peer must begin at the same block
	}
	return nil
}

// reach returns the height of the last block that a peer could send now.
func (f *follower) reach(s *apipb.GetStatusResponse) uint64 {
	if f.stream.Results {
		return s.GetApp().GetHeight()
	}
	return s.GetHeight()
}

// readFromPeer checks the peer in use, and calls read with it.
func (f *follower) readFromPeer(ctx context.Context, read func(context.Context, *apicall.Node) error) error {
	if err := f.checkPeer(ctx); err != nil {
		return err
	}

	t, p := f.tour, f.tour.peers
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	if at := t.at; len(p.nodes) > 1 {
		watcher.Go(func() { cancel(f.watch(ctx, at)) })
	}
	opened := time.Now()
	err := read(p.checking(ctx, t.at, heartbeatTimeout), p.nodes[t.at])
	if other, ok := errors.AsType[overtaken](context.Cause(ctx)); ok && err != nil {
		return other
	}
	if time.Since(opened) >= turn && connect.CodeOf(err) != connect.CodeNotFound { // the peer has worked, though the chain was idle
		f.progress()
	}
	if errors.Is(err, apiconn.ErrSilent) {
		return errNoHeartbeat
	}
	if connect.CodeOf(err) == connect.CodeResourceExhausted { // it has too many open streams
		return busy{err}
	}
	return err
}

// watch returns when the stream stands still, and another peer has the next block while the peer in use does not show it. It also
// returns when ctx is done.
func (f *follower) watch(ctx context.Context, at int) error {
	p := f.tour.peers
	for {
		next := f.next.Load()
		if err := apicall.Sleep(ctx, turn); err != nil {
			return err
		}
		if f.next.Load() != next || f.delivering.Load() {
			continue
		}
		statuses := p.survey(ctx)
		network := p.Network()
		for step := 1; step < len(statuses); step++ { // in turn, since a peer that is ahead may refuse the stream
			i := (at + step) % len(statuses)
			s := statuses[i]
			isAhead := s.GetGenesisId() == network && s.GetBase() <= next && next <= f.reach(s)
			if isAhead && f.reach(statuses[at]) < next && f.next.Load() == next {
				return overtaken(i)
			}
		}
	}
}
