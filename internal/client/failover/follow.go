package failover

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/errkind"
)

// heartbeatTimeout is how long a stream may be silent before the client reconnects. A peer sends a heartbeat every 20 s.
const heartbeatTimeout = 30 * time.Second

// Blocks yields every block from a height on, until ctx is done or the loop ends. An error is the last item.
func (p *Peers) Blocks(ctx context.Context, req *apipb.WatchBlocksRequest) iter.Seq2[*apipb.Block, error] {
	return func(yield func(*apipb.Block, error) bool) {
		f := &follower{tour: p.newTour()}
		f.next.Store(req.From)
		parent := ""
		err := f.run(ctx, func(ctx context.Context, node *apicall.Node) error {
			for b, err := range node.Blocks(ctx, &apipb.WatchBlocksRequest{From: f.next.Load(), Txs: req.Txs, Raw: req.Raw}) {
				if err != nil {
					return err
				}
				h, next := b.GetHeader(), f.next.Load()
				if next > 0 && h.GetHeight() != next || parent != "" && h.GetParent() != parent {
					return final{errkind.Invalidf("the node at %s has sent block %d with the parent %.8s, want block %d after %.8s: it has another chain",
						node.Conn.Addr, h.GetHeight(), h.GetParent(), next, parent)}
				}
				if parent = h.GetId(); !f.deliver(h.GetHeight(), func() bool { return yield(b, nil) }) {
					break
				}
			}
			return nil
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

// Txs yields the matches of each block from a cursor on, and reports of progress, which have no transactions. Their heights increase. An
// error is the last item.
func (p *Peers) Txs(ctx context.Context, req *apipb.WatchTxsRequest) iter.Seq2[*apipb.WatchTxsResponse, error] {
	return func(yield func(*apipb.WatchTxsResponse, error) bool) {
		f := &follower{tour: p.newTour()}
		f.next.Store(req.From)
		index, parent := req.Index, req.Parent
		err := f.run(ctx, func(ctx context.Context, node *apicall.Node) error {
			rest := &apipb.WatchTxsRequest{From: f.next.Load(), Index: index, Parent: parent, Senders: req.Senders, Prefix: req.Prefix}
			for res, err := range apicall.Messages(ctx, node, node.RPC.WatchTxs, rest) {
				if err != nil {
					return err
				}
				if res.Height < f.next.Load() { // a heartbeat
					continue
				}
				if index, parent = 0, res.BlockId; !f.deliver(res.Height, func() bool { return yield(res, nil) }) {
					break
				}
			}
			return nil
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

// follower is the state of a stream that continues at other peers.
type follower struct {
	tour       *tour
	next       atomic.Uint64 // the first height that was not delivered; 0: the next block of the chain
	delivering atomic.Bool   // the reader has an item, so the peer is not the cause of a standstill
	reopened   bool          // since the last progress, the stream was opened again after a refusal of the credentials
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

// readFromPeer checks the peer in use, and calls read with it.
func (f *follower) readFromPeer(ctx context.Context, read func(context.Context, *apicall.Node) error) error {
	t, p := f.tour, f.tour.peers
	if !p.alone {
		err := t.attempt(ctx, 0, func(ctx context.Context, _ *apicall.Node) error {
			_, err := p.status(ctx, t.at)
			return err
		})
		if err != nil {
			return err
		}
		f.next.CompareAndSwap(0, p.Height()+1) // another peer must begin at the same block
	}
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
		p.mu.Lock()
		network := p.network
		p.mu.Unlock()
		for step := 1; step < len(statuses); step++ { // in turn, since a peer that is ahead may refuse the stream
			i := (at + step) % len(statuses)
			s := statuses[i]
			isAhead := s.GetGenesisId() == network && s.GetBase() <= next && next <= s.GetHeight()
			if isAhead && statuses[at].GetHeight() < next && f.next.Load() == next {
				return overtaken(i)
			}
		}
	}
}
