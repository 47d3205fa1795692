package abci

import (
	"cmp"
	"context"
	"fmt"

	"grapevine/app"
)

// ABCI requires that Info reports the last committed height. CometBFT's own examples report that of the last FinalizeBlock. If the peer
// is killed before the Commit, such an application seems to have the block, and kvstore drops its writes at the next one. The client
// therefore marks each block of such an application until its Commit is answered, and repeats the Commit after a restart. An application
// that follows the specification never gets a second Commit.

// heights says when the height in an application's Info advances.
type heights int

const (
	unknown   heights = iota // until the first block of a session
	committed                // at Commit
	early                    // at FinalizeBlock
)

// finalizeMarked sends FinalizeBlock. With the first block of a session it finds out when the application's height advances.
func (c *Client) finalizeMarked(ctx context.Context, b app.Block, request message) (app.Outcome, error) {
	if c.heights == unknown {
		if err := c.checkUnexecuted(ctx, b.Height); err != nil {
			return app.Outcome{}, err
		}
	}
	if c.heights != committed {
		if err := c.mark(b.Height); err != nil {
			return app.Outcome{}, err
		}
	}
	outcome, err := c.finalize(ctx, request, len(b.Txs))
	if err != nil || c.heights != unknown {
		return outcome, err
	}
	state, _, err := c.info(ctx, app.Network{})
	switch {
	case err != nil:
	case state.Height == b.Height:
		c.heights = early
	default:
		if err = c.mark(0); err == nil {
			c.heights = committed
		}
	}
	return outcome, err
}

// checkUnexecuted asks for the height again before the first FinalizeBlock of a session. An application that was paused may have answered
// the session's Info before the last request of a killed peer, which waited on another connection. ABCI cannot exclude that, but now
// the block's ProcessProposal and this call would have to overtake it too.
func (c *Client) checkUnexecuted(ctx context.Context, height uint64) error {
	state, _, err := c.info(ctx, app.Network{})
	if err == nil && state.Height >= height {
		err = fmt.Errorf("it is already at height %d, by a request of this peer's last run, or of another peer: each peer needs its own application", state.Height)
	}
	return err
}

// mark notes the block whose Commit may have to be repeated. Only an application on another machine outlives a power loss, so a local
// one is spared a sync for each block.
func (c *Client) mark(height uint64) error {
	err := c.notes.set(uncommitted, height)
	if err != nil || c.session.Load().isLocal() {
		return err
	}
	return c.notes.sync()
}

// finishCommit sends Commit if the application reports a height that is marked.
func (c *Client) finishCommit(ctx context.Context, height uint64) error {
	marked, err := c.notes.get(uncommitted)
	if err != nil || marked == 0 || marked == height+1 { // that FinalizeBlock may still be on its way
		return err
	}
	if marked == height {
		if err = c.session.Load().consensus.call(ctx, commit, ignore, nil); err != nil && ctx.Err() != nil {
			return err // the peer stops, and may not have sent it
		}
	}
	// Also after an error: an application that fails at a second Commit must not get a third.
	return cmp.Or(c.notes.set(uncommitted, 0), err)
}
