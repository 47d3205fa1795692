package abci

import (
	"context"
	"errors"
	"fmt"
	"net"

	"grapevine/app"
	"grapevine/internal/app/abci/abcipb"
)

// ABCI cannot discard a block: FinalizeBlock may write into a working state that only Commit or the end of the process clears, as in the
// Cosmos SDK. So the client notes each block before it sends it. Until the client has noted the success of its Commit, the process may
// hold that block, whatever Info reports: a Commit may advance the height and then fail. After an interruption the process therefore gets
// no other request until it is known to have ended. Each of these shows that:
//
//   - The application has closed the session's sentinel.
//   - Another socket listens at the application's address on this machine. This also works if the peer was down meanwhile.
//   - Info reports a lower height than that process has reported before.
//
// The client repeats no call to finish a block, not even Commit: nothing says what a second one does.

const remedy = "restart the application while the peer is running"

// finalizeMarked notes a block, and sends FinalizeBlock.
func (c *Client) finalizeMarked(ctx context.Context, b app.Block, request message) (app.Outcome, error) {
	m := c.memo
	m.Begun, m.Uncommitted, m.Listener = b.Height, b.Height, c.listener
	if err := c.rememberDurably(m); err != nil {
		return app.Outcome{}, err
	}
	c.executed = app.State{}
	outcome, err := c.finalize(ctx, request, len(b.Txs))
	if err == nil {
		c.executed = app.State{Height: b.Height, Hash: append([]byte(nil), outcome.Hash...)}
	}
	return outcome, err
}

// commit sends Commit, and notes that it has succeeded. It syncs nothing: a lost note only makes the peer ask for a needless restart.
func (c *Client) commit(ctx context.Context) error {
	executed := c.executed
	c.executed = app.State{}
	m := c.memo

	var response abcipb.CommitResponse
	receive := func(_ int, m message) error { return decode(m, &response) }
	err := c.session.Load().consensus.call(ctx, commit, receive, nil)
	switch {
	case c.extended, err != nil && (ctx.Err() != nil || isSilent(err) || errors.Is(err, net.ErrClosed)):
		return err
	case err != nil: // the application may have advanced its height before it failed
		m.Failed = m.Begun
		return errors.Join(err, c.remember(m))
	}

	c.committed = executed
	c.resets++
	c.checkState.Store(c.resets)
	m.Uncommitted = 0
	m.Retained = uint64(max(response.RetainHeight, 0))
	return c.remember(m)
}

// reconcile returns the state from which the node may continue, given the answer to Info.
func (c *Client) reconcile(state app.State) (app.State, error) {
	m := c.memo
	if state.Height < m.Reported && c.committed.Height == 0 || m.Listener.differs(c.listener) {
		m = m.ofNewProcess()
	}
	m.Reported = state.Height
	if err := c.remember(m); err != nil {
		return state, err
	}
	switch {
	case m.Failed > 0:
		return state, fmt.Errorf("its Commit of block %d has failed: see its log, correct the cause, and "+remedy, m.Failed)
	case state.Height < m.Begun && c.committed.Height == m.Begun: // its Info lags, or always reports 0: CometBFT asks only once
		return c.committed, nil
	case state.Height < m.Begun:
		return state, fmt.Errorf("it may hold block %d although it reports height %d, and must not get that block twice: "+remedy, m.Begun, state.Height)
	case m.Uncommitted > 0 && state.Height == m.Uncommitted:
		return state, fmt.Errorf("it may hold block %d without having committed it, since no Commit is known to have succeeded: "+remedy, m.Uncommitted)
	}
	return state, nil
}

// remember replaces the memo, and writes the notes if they differ. After an error the next call writes them.
func (c *Client) remember(m memo) error {
	if c.memo = m; m == c.noted {
		return nil
	}
	err := c.notes.write(m)
	if err == nil {
		c.noted = m
	}
	return err
}

// rememberDurably also syncs the notes. Only an application on another machine outlives a power loss, so a local one is spared a sync
// for each block.
func (c *Client) rememberDurably(m memo) error {
	before := c.memo
	err := c.remember(m)
	if err == nil && !c.session.Load().isLocal() {
		err = c.notes.sync()
	}
	if err != nil {
		c.remember(before) // nothing was sent; if this fails too, the peer only asks for a needless restart
	}
	return err
}

// Restarted records in a stopped peer's file that its application has restarted, and so holds no uncommitted block.
func Restarted(notesPath string) error {
	m, err := notes(notesPath).read()
	if err != nil || m == m.ofNewProcess() {
		return err
	}
	return notes(notesPath).write(m.ofNewProcess())
}
