package abci

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"grapevine/app"
	"grapevine/block"
)

// dialTimeout is how long a connection may take. Calls have no time-out, since a block may take any time; TCP's keep-alive finds a
// machine that is gone.
const dialTimeout = 5 * time.Second

// Client is an application in another process. It implements app.Application, and relies on that interface's order of calls.
type Client struct {
	Chain Chain // set before the first call

	address string
	dial    dialer
	notes   notes
	session atomic.Pointer[session] // nil before the first connection; atomic for Close

	// Of the session:
	extended    bool // see the package comment
	initialized bool // InitChain has been answered
	heights     heights
	retained    uint64 // as in the notes
}

// NewClient returns the client of the application at an address. Info connects. The client may create a file at notesPath.
func NewClient(address, notesPath string) (*Client, error) {
	network, addr, err := ParseAddress(address)
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
	}
	return &Client{address: address, dial: dial, notes: notes(notesPath)}, nil
}

// Inspect returns the state of an application that a node runs. It calls only Info.
func Inspect(ctx context.Context, address string) (app.State, error) {
	c, err := NewClient(address, "")
	if err != nil {
		return app.State{}, err
	}
	s, err := openSession(ctx, c.dial)
	if err != nil {
		return app.State{}, err
	}
	defer s.close()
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
	if s := c.session.Load(); s == nil || s.ctx.Err() != nil {
		if s, err = openSession(ctx, c.dial); err != nil {
			var op *net.OpError
			if errors.As(err, &op) {
				err = op.Err // without the address
			}
			return app.State{}, fmt.Errorf("%w: start the application, or correct the setting app", err)
		}
		c.session.Store(s)
		c.initialized, c.heights = false, unknown
	}
	state, extended, err := c.info(ctx, network)
	if err != nil {
		return state, err
	}
	if c.extended = extended; extended {
		return state, nil
	}
	if state.Height == 0 && !c.initialized {
		if err := c.initChain(ctx, network); err != nil {
			return state, err
		}
		c.initialized = true
	}
	if c.retained, err = c.notes.get(retained); err != nil {
		return state, err
	}
	state.Durable = min(max(c.retained, 1)-1, state.Height)
	return state, c.finishCommit(ctx, state.Height)
}

func ignore(int, message) error { return nil }

func (c *Client) info(ctx context.Context, network app.Network) (app.State, bool, error) {
	var state app.State
	var extended bool
	if err := c.session.Load().consensus.call(ctx, info, func(_ int, m message) (err error) {
		state, extended, err = decodeState(m)
		return err
	}, encodeInfo(network)); err != nil {
		return app.State{}, false, err
	}
	return state, extended, nil
}

// Check implements app.Application.
func (c *Client) Check(ctx context.Context, txs []*block.Tx) (_ []app.Result, err error) {
	defer c.annotate(&err)
	requests, results := make([]message, len(txs)), make([]app.Result, len(txs))
	for i, tx := range txs {
		requests[i] = message{}.bytes(checkedTx, txBytes(tx, c.extended))
	}
	if err := c.session.Load().mempool.call(ctx, checkTx, func(i int, m message) error {
		r, err := decodeResult(m, txData)
		r.Data = bytes.Clone(r.Data[:min(len(r.Data), app.MaxData)]) // so that a batch does not keep all its responses
		results[i] = r
		return err
	}, requests...); err != nil {
		return nil, err
	}
	return results, nil
}

// Execute implements app.Application.
func (c *Client) Execute(ctx context.Context, b app.Block) (_ app.Outcome, err error) {
	defer c.annotate(&err)
	request := encodeBlock(b, c.extended)
	if c.extended {
		return c.finalize(ctx, request, len(b.Txs))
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
	var retain field
	if err := c.session.Load().consensus.call(ctx, commit, func(_ int, m message) (err error) {
		retain, err = lastField(m, commitRetain)
		return err
	}, nil); err != nil {
		return err
	}
	if height := uint64(max(int64(retain.number), 0)); height != c.retained {
		if err := c.notes.set(retained, height); err != nil {
			return err
		}
		c.retained = height
	}
	if c.heights == early {
		return c.notes.set(uncommitted, 0)
	}
	return nil
}

// Query implements app.Application.
func (c *Client) Query(ctx context.Context, q app.Query) (_ app.Result, err error) {
	defer c.annotate(&err)
	var result app.Result
	if err := c.session.Load().query.call(ctx, query, func(_ int, m message) (err error) {
		result, err = decodeResult(m, answerData)
		return err
	}, encodeQuery(q)); err != nil {
		return app.Result{}, err
	}
	return result, nil
}
