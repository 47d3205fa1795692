package abci

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"grapevine/app"
)

// dialTimeout is how long a connection may take. Calls have no time-out, since a block may take any time.
const dialTimeout = 5 * time.Second

// keepAlive finds a machine that is gone within 15 s, since a session always has an idle connection.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 5}

// Client is an application in another process. It implements app.Application, execution.Foreign and transfer.Remote, and relies on
// their order of calls.
type Client struct {
	Chain Chain // set before the first call

	address string
	dial    dialer
	notes   notes
	session atomic.Pointer[session] // nil before the first connection; atomic for Close
	// checkState is the result of CheckState.
	checkState atomic.Uint64
	resets     uint64 // the number of sessions and of commits
	memo       memo
	noted      memo // as in the notes, which lag after a failed write

	support         atomic.Int32 // the result of SnapshotSupport
	defersInitChain bool

	// Of the session:
	extended    bool // see the package comment
	initialized bool // InitChain has been answered
	isEmpty     bool // the last Info has reported height 0
	listener    listenerID
	unverified  int // see maxUnverified; execution.Foreign's checks do not overlap
	// executed is the state after the last FinalizeBlock, and committed that after the last Commit.
	executed, committed app.State
}

// NewClient returns the client of the application at an address. Info connects. The client may create a file at notesPath.
func NewClient(address, notesPath string) (*Client, error) {
	network, addr, err := ParseAddress(address)
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{Timeout: dialTimeout, KeepAliveConfig: keepAlive}).DialContext(ctx, network, addr)
	}
	return &Client{address: address, dial: dial, notes: notes(notesPath)}, nil
}

// Inspect returns the state of an application that a node runs. It calls only Info.
func Inspect(ctx context.Context, address string) (app.State, error) {
	c, err := NewClient(address, "")
	if err != nil {
		return app.State{}, err
	}
	s := newSession()
	defer s.close()
	if err := s.connect(ctx, c.dial); err != nil {
		return app.State{}, err
	}
	c.session.Store(s)
	state, _, err := c.info(ctx, app.Network{})
	return state, err
}

// Close closes the connections.
func (c *Client) Close() {
	if s := c.session.Load(); s != nil {
		s.close()
	}
}

// annotate adds the address to an error.
func (c *Client) annotate(err *error) {
	if *err != nil {
		*err = fmt.Errorf("ABCI at %s: %w", c.address, *err)
	}
}

// Info implements app.Application.
func (c *Client) Info(ctx context.Context, network app.Network) (_ app.State, err error) {
	defer c.annotate(&err)
	s, err := c.connect(ctx)
	if err != nil {
		return app.State{}, err
	}
	state, has, err := c.info(ctx, network)
	if err == nil {
		err = s.confirm(ctx)
	}
	if err != nil {
		return state, err
	}

	c.extended = has.extended
	c.support.Store(int32(has.snapshots))
	if c.extended {
		c.checkState.Store(0)
		return state, nil
	}
	c.checkState.Store(c.resets)
	if state, err = c.reconcile(state); err != nil {
		return state, err
	}

	c.isEmpty = state.Height == 0
	if !c.defersInitChain {
		if err := c.initChain(ctx, network); err != nil {
			return state, err
		}
	}
	state.Durable = min(max(c.memo.Retained, 1)-1, state.Height)
	return state, nil
}

// connect returns a session with all its connections. It begins a new one if the last has ended.
func (c *Client) connect(ctx context.Context) (s *session, err error) {
	s = c.session.Load()
	isNew := s == nil || s.ctx.Err() != nil // first, so that no session is replaced before the cause of its end has been read
	if s != nil && s.processEnded() {
		if err := c.remember(c.memo.ofNewProcess()); err != nil {
			return nil, err
		}
	}
	if s == nil {
		if c.noted, err = c.notes.read(); err != nil {
			return nil, err
		}
		c.memo = c.noted
	}
	if isNew {
		s = newSession()
	}
	if err := s.connect(ctx, c.dial); err != nil {
		if isNew {
			s.close()
		}
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err // without the address
		}
		return nil, fmt.Errorf("%w: start the application, or correct the setting app", err)
	}
	if isNew {
		c.session.Store(s)
		c.initialized, c.committed, c.resets = false, app.State{}, c.resets+1
		c.listener, c.unverified = identifyListener(c.address, s.consensus.socket.RemoteAddr()), 0
	}
	return s, nil
}

func ignore(int, message) error { return nil }

func (c *Client) info(ctx context.Context, network app.Network) (app.State, abilities, error) {
	var state app.State
	var has abilities
	if err := c.session.Load().consensus.call(ctx, info, func(_ int, m message) (err error) {
		state, has, err = decodeState(m)
		return err
	}, encodeInfo(network)); err != nil {
		return app.State{}, abilities{}, err
	}
	return state, has, nil
}

// Execute implements app.Application.
func (c *Client) Execute(ctx context.Context, b app.Block) (_ app.Outcome, err error) {
	defer c.annotate(&err)
	request := encodeBlock(b, c.extended)
	if c.extended {
		return c.finalize(ctx, request, len(b.Txs))
	}

	if c.Chain.BeforeBlock != nil {
		c.Chain.BeforeBlock(b)
	}
	if c.Chain.skipsNothing(b.Height) {
		return c.finalizeMarked(ctx, b, request)
	}

	accepted, err := c.propose(ctx, request)
	switch {
	case err != nil:
		return app.Outcome{}, err
	case !accepted:
		return c.executeAcceptable(ctx, b)
	}
	return c.finalizeMarked(ctx, b, request)
}

func (c *Client) finalize(ctx context.Context, request message, txs int) (app.Outcome, error) {
	var outcome app.Outcome
	if err := c.session.Load().consensus.call(ctx, finalizeBlock, func(_ int, m message) (err error) {
		outcome, err = decodeOutcome(m, txs)
		return err
	}, request); err != nil {
		return app.Outcome{}, err
	}
	return outcome, nil
}

// Commit implements app.Application.
func (c *Client) Commit(ctx context.Context) (err error) {
	defer c.annotate(&err)
	return c.commit(ctx)
}

// Unanswered implements execution.Abandoner.
func (c *Client) Unanswered() int { return c.session.Load().unanswered() }

// Query implements app.Application.
func (c *Client) Query(ctx context.Context, q app.Query) (_ app.Result, err error) {
	defer c.annotate(&err)
	var result app.Result
	if err := c.session.Load().query.call(ctx, query, func(_ int, m message) (err error) {
		result, err = decodeAnswer(m)
		return err
	}, encodeQuery(q)); err != nil {
		return app.Result{}, err
	}
	return result, nil
}
