package failover

import (
	"context"
	"iter"
	"time"

	"grapevine/api/apipb"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/refusal"
)

// Stream describes a stream of blocks or transactions. apipb.StreamOptions documents the bounds and the results.
type Stream struct {
	From         Cursor
	To           uint64
	Since, Until time.Time
	Results      bool
	// Warn is called once if From is beyond the chain. Required.
	Warn func(text string)
}

// HasEnd reports whether the stream ends by itself.
func (s Stream) HasEnd() bool { return s.To > 0 || !s.Until.IsZero() }

func (s Stream) isRange() bool { return s.HasEnd() || !s.Since.IsZero() }

// options returns nil if the stream needs none. It can then use the methods that older releases have too.
func (s Stream) options() *apipb.StreamOptions {
	if !s.isRange() && !s.Results {
		return nil
	}
	return &apipb.StreamOptions{Results: s.Results, To: s.To, Since: timeText(s.Since), Until: timeText(s.Until)}
}

func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// BlockParts selects what a stream has of each block, as in apipb.WatchBlocksRequest.
type BlockParts struct {
	Txs string
	Raw bool
}

// Blocks yields every block of a stream, until its end or until ctx is done. An error is the last item.
func (p *Peers) Blocks(ctx context.Context, s Stream, parts BlockParts) iter.Seq2[*apipb.Block, error] {
	return func(yield func(*apipb.Block, error) bool) {
		f := p.newFollower(s)
		parent := s.From.Block
		maySkip := !s.Since.IsZero() // the peer finds the first block

		err := f.run(ctx, func(ctx context.Context, node *apicall.Node) error {
			for res, err := range f.openBlocks(ctx, node, parent, parts) {
				if err != nil || res.GetEnd() {
					return err
				}
				if res.Block == nil { // a heartbeat
					continue
				}

				h := res.Block.GetHeader()
				next := f.next.Load()
				continues := (next == 0 || h.GetHeight() == next) && (parent == "" || h.GetParent() == parent)
				if !continues && !maySkip {
					return final{errkind.Invalidf("the node at %s has sent block %d with the parent %.8s, want block %d after %.8s: it %s",
						node.Conn.Addr, h.GetHeight(), h.GetParent(), next, parent, refusal.OtherChain)}
				}

				parent = h.GetId()
				maySkip = false
				if !f.deliver(h.GetHeight(), func() bool { return yield(res.Block, nil) }) {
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

// openBlocks opens the rest of a stream of blocks at a node.
func (f *follower) openBlocks(ctx context.Context, node *apicall.Node, parent string, parts BlockParts) iter.Seq2[*apipb.WatchBlocksResponse, error] {
	watch := &apipb.WatchBlocksRequest{From: f.next.Load(), Txs: parts.Txs, Raw: parts.Raw, Heartbeats: true}
	req := &apipb.FollowBlocksRequest{Watch: watch, Options: f.stream.options(), Parent: parent}
	if req.Options == nil && f.stream.From.Block == "" {
		return apicall.Messages(ctx, node, node.RPC.WatchBlocks, watch)
	}
	return apicall.Messages(ctx, node, node.RPC.FollowBlocks, req)
}

// TxFilter selects the transactions of a stream, as in apipb.FollowTxsRequest.
type TxFilter struct {
	Senders    []string
	Prefix     []byte
	Successful bool
}

// Txs yields the matches of each block of a stream, and reports of progress, which have no transactions. Their heights
// increase. An error is the last item.
func (p *Peers) Txs(ctx context.Context, s Stream, filter TxFilter) iter.Seq2[*apipb.WatchTxsResponse, error] {
	s.Results = s.Results || filter.Successful
	return func(yield func(*apipb.WatchTxsResponse, error) bool) {
		f := p.newFollower(s)
		cursor := s.From

		err := f.run(ctx, func(ctx context.Context, node *apicall.Node) error {
			for res, err := range f.openTxs(ctx, node, cursor, filter) {
				if err != nil {
					return err
				}

				isHeartbeat := res.Height < f.next.Load()
				if !isHeartbeat {
					cursor = p.AfterBlock(res)
					if !f.deliver(res.Height, func() bool { return yield(res, nil) }) {
						break
					}
				}
				if res.GetEnd() {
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

// openTxs opens the rest of a stream of transactions at a node.
func (f *follower) openTxs(ctx context.Context, node *apicall.Node, cursor Cursor, filter TxFilter) iter.Seq2[*apipb.WatchTxsResponse, error] {
	watch := &apipb.WatchTxsRequest{From: f.next.Load(), Index: cursor.Index, Senders: filter.Senders, Prefix: filter.Prefix}
	req := &apipb.FollowTxsRequest{Watch: watch, Options: f.stream.options(), Successful: filter.Successful}
	if cursor.Index == 0 {
		watch.Parent = cursor.Block
	} else {
		req.BlockId = cursor.Block
	}

	if req.Options == nil && req.BlockId == "" {
		return apicall.Messages(ctx, node, node.RPC.WatchTxs, watch)
	}
	return apicall.Messages(ctx, node, node.RPC.FollowTxs, req)
}
