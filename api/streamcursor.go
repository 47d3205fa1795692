package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
)

// settleTime is how long the chain must be idle after a stream's end time before the stream ends. A block gets its time
// before it is committed, so one may still be on its way. It is less than the 3 s after which clients reopen a stream.
const settleTime = 2 * time.Second

// errEndOfRange means that a stream has sent all that was asked for.
var errEndOfRange = errors.New("the stream has reached its end")

// streamCursor moves a stream of blocks or transactions through the requested range of the chain.
type streamCursor struct {
	streamOptions
	node *node

	next  uint64 // the height to read next
	index uint32 // the first index to read at this height
	// The IDs that the block before next and the block at next must have; "": any.
	parent, current string
}

// newStreamCursor checks the parts of a request that all streams of the chain have.
func (n *node) newStreamCursor(from uint64, parent string, req *apipb.StreamOptions) (*streamCursor, error) {
	options, err := n.parseStreamOptions(req)
	if err != nil {
		return nil, err
	}
	// From may be the height after the end: that is the cursor of a reader that has finished.
	if options.to > 0 && from > 0 && from-1 > options.to {
		return nil, invalid("from is %d and to is %d: want an end that is not below the beginning", from, options.to)
	}

	c := &streamCursor{streamOptions: options, node: n, next: cmp.Or(from, n.cfg.Ledger.Tip().Height+1)}
	if options.isRange() {
		c.next = max(from, 1)
	}

	if parent != "" {
		id, err := block.ParseID(parent)
		if err != nil || from == 0 {
			return nil, invalid("parent %.80q: want the ID of the block before from, and from", parent)
		}
		c.parent = id.String()
	}
	return c, nil
}

// beginInLedger returns an error if the node has pruned something that the reader has not had. The ledger keeps the header
// of the last pruned block, which shows whether a cursor in that block is after all its transactions.
func (c *streamCursor) beginInLedger(ctx context.Context) error {
	base := c.node.cfg.Ledger.Base()
	if c.next+1 == base && c.index > 0 {
		h, err := c.header(c.next)
		if err != nil {
			return err
		}
		if err := c.checkChain(ctx); err != nil {
			return err
		}
		if c.index >= h.TxCount {
			c.pass(h.Height, h.ID().String())
		}
	}

	if c.next < base && c.since.IsZero() { // with since, skipEarlyBlocks decides
		return c.node.notFound(c.next)
	}
	return nil
}

// warning returns a text if the cursor follows a block that the node does not have yet.
func (c *streamCursor) warning() string {
	return refusal.BeyondTip(c.next, c.index, c.node.cfg.Ledger.Tip().Height)
}

// pass moves the cursor past the block at a height.
func (c *streamCursor) pass(height uint64, id string) {
	c.next = height + 1
	c.index = 0
	c.parent = id
	c.current = ""
}

// await moves the cursor to the next block of the range, waits for that block, and returns its header. It calls beat
// at intervals meanwhile. If the range has no more blocks, the error is errEndOfRange.
func (c *streamCursor) await(ctx context.Context, beat func() error) (*block.Header, error) {
	for {
		if err := withHeartbeats(ctx, beat, c.checkChain); err != nil {
			return nil, err
		}
		if c.to > 0 && c.next > c.to {
			return nil, errEndOfRange
		}
		if err := c.awaitBlock(ctx, beat); err != nil {
			return nil, err
		}

		moved, err := c.skipEarlyBlocks()
		if err != nil {
			return nil, err
		}
		if !moved {
			break
		}
		if beat != nil { // a busy chain would otherwise leave the stream silent until since
			if err := beat(); err != nil {
				return nil, err
			}
		}
	}

	h, err := c.header(c.next)
	if err != nil {
		return nil, err
	}
	if !c.until.IsZero() && !h.Time().Before(c.until) {
		return nil, errEndOfRange
	}
	return h, nil
}

// checkChain waits for the heights of the blocks that the cursor names, and fails if the node has other blocks there.
func (c *streamCursor) checkChain(ctx context.Context) error {
	if err := c.checkBlock(ctx, c.next-1, c.parent); err != nil {
		return err
	}
	return c.checkBlock(ctx, c.next, c.current)
}

func (c *streamCursor) checkBlock(ctx context.Context, height uint64, want string) error {
	if want == "" {
		return nil
	}
	if err := c.node.cfg.Ledger.Await(ctx, height, nil); err != nil {
		return err
	}

	id, err := c.blockID(height)
	if err != nil || id == want {
		return err
	}
	return failedPrecondition("block %d is %.8s, want %.8s: this node %s than the one that was read so far",
		height, id, want, refusal.OtherChain)
}

// blockID returns the ID of a committed block. It also works for the block below the lowest one that the node holds.
func (c *streamCursor) blockID(height uint64) (string, error) {
	tip := c.node.cfg.Ledger.Tip()
	if height == tip.Height {
		return tip.ID.String(), nil
	}

	child, err := c.header(height + 1)
	if err != nil {
		return "", err
	}
	return child.Parent.String(), nil
}

func (c *streamCursor) header(height uint64) (*block.Header, error) {
	h, err := c.node.cfg.Ledger.Header(height)
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, c.node.notFound(height)
	}
	return &h.Header, err
}

// awaitBlock waits for the block at the cursor. An idle chain has no block to show that the end time has passed, so the
// node's clock decides then.
func (c *streamCursor) awaitBlock(ctx context.Context, beat func() error) error {
	cfg := &c.node.cfg
	wait := func(ctx context.Context) error { return cfg.Ledger.Await(ctx, c.next, nil) }
	if c.until.IsZero() {
		return withHeartbeats(ctx, beat, wait)
	}

	idleFrom := time.Now()
	if c.until.After(idleFrom) {
		idleFrom = c.until
	}
	limited, cancel := context.WithDeadlineCause(ctx, idleFrom.Add(settleTime), errEndOfRange)
	defer cancel()
	err := withHeartbeats(limited, beat, wait)
	if !errors.Is(err, errEndOfRange) {
		return err
	}

	// To a node that is behind or cut off, the chain only looks idle.
	doubt := cmp.Or(cfg.Note(), c.doubtAboutTip())
	if err := cfg.Ready(); err != nil {
		doubt = err.Error()
	}
	if doubt == "" {
		return errEndOfRange
	}
	return connect.NewError(connect.CodeUnavailable, fmt.Errorf(
		"this node cannot tell whether block %d is the last one before %s, so ask another node, or end at a height: %s",
		cfg.Ledger.Tip().Height, timeView(c.until), doubt))
}

// doubtAboutTip returns "" if most orderers are alive, and report no later block than this node has. A peer that has fallen
// behind on a slow link remains ready.
func (c *streamCursor) doubtAboutTip() string {
	members := c.node.cfg.Members()
	if len(members) == 0 { // the server has no network behind it: a node lists itself
		return ""
	}

	state := c.node.cfg.Ledger.State()
	confirming := 0
	for _, m := range members {
		key, err := genesis.ParsePeerID(m.PeerID)
		isOrderer := err == nil && state.Rules().IsOrderer(key)
		confirms := m.Self || (m.State == "alive" && m.Height <= state.Tip.Height)
		if isOrderer && confirms {
			confirming++
		}
	}

	if orderers := len(state.Rules().Orderers); 2*confirming <= orderers {
		return fmt.Sprintf("%d of %d orderers report later blocks, or are not heard", orderers-confirming, orderers)
	}
	return ""
}

// skipEarlyBlocks moves the cursor past the committed blocks that were made before since, and reports whether there were
// any. Times increase along the chain, which allows a binary search.
func (c *streamCursor) skipEarlyBlocks() (moved bool, err error) {
	if c.since.IsZero() {
		return false, nil
	}

	l := c.node.cfg.Ledger
	lowest := max(c.next, l.Base())
	first := lowest
	end := min(l.Tip().Height, cmp.Or(c.to, block.MaxHeight)) + 1
	for first < end {
		middle := first + (end-first)/2
		h, err := c.header(middle)
		if err != nil {
			return false, err
		}
		if h.Time().Before(c.since) {
			first = middle + 1
		} else {
			end = middle
		}
	}

	if first == c.next {
		c.since = time.Time{} // no later block can be too early
		return false, nil
	}
	if first == lowest && !c.isEarly(lowest-1) {
		return false, connect.NewError(connect.CodeNotFound, fmt.Errorf(
			"the blocks below %d are no longer held, and some may have been made since %s: begin later, or ask another node",
			lowest, timeView(c.since)))
	}

	id, err := c.blockID(first - 1)
	if err != nil {
		return false, err
	}
	c.pass(first-1, id)
	return true, nil
}

// isEarly reports whether a block is known to have been made before since. It also works for the last pruned block.
func (c *streamCursor) isEarly(height uint64) bool {
	h, err := c.header(height)
	return err == nil && h.Time().Before(c.since)
}
