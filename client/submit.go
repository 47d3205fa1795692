package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"grapevine/api/apipb"
	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
	"grapevine/internal/text/refusal"
)

const (
	// statusAge is for how long a peer's height and limits serve for signing.
	statusAge = time.Second
	// submitWait is how long a submission waits for the commit. Most transactions then need a single request.
	submitWait = time.Second
	// maxRequest is the size above which a peer gives no verdict on a transaction, but refuses the request. No network allows as much.
	maxRequest = 4 << 20
)

// The outcomes of Submit and Commit other than success and refusal. Match them with errors.Is.
var (
	// ErrExpired means that no block has the transaction, and none ever will.
	ErrExpired = errors.New("the transaction has expired")
	// ErrUnknown means that the transaction may be committed, now or later. Its payload must not be signed again.
	ErrUnknown = errors.New("the outcome is unknown, so commit the same transaction again")
	// ErrNoResult means that the transaction is committed, but no peer has returned the application's result.
	ErrNoResult = errors.New("the transaction is committed, but its result is unknown")
)

// RefusedError means that no peer has taken the transaction in this call.
type RefusedError struct {
	Code   string     // for programs: docs/clients.md lists the codes
	Reason string     // for people
	Check  app.Result // if the application has refused it
}

// Error implements error.
func (e *RefusedError) Error() string { return "the transaction was refused: " + e.Reason }

// Receipt is what is known of a transaction.
type Receipt struct {
	// Tx is the signed transaction. It is also set with an error, unless the signing has failed.
	Tx *block.Tx
	// Height and Index are its place in the chain. Height is 0 unless it is known to be committed.
	Height uint64
	Index  int
	// Result is the application's, if Executed is set. A code other than 0 is the application's word, and no error.
	app.Result
	// Executed is false after an error, and if the peers have no application.
	Executed bool
	// Truncated means that the log is cut or the data is omitted, since they exceed the limits of package app.
	Truncated bool
}

// Submit signs a payload and commits it.
func (c *Client) Submit(ctx context.Context, payload []byte) (Receipt, error) {
	signed, err := c.sign(ctx, payload)
	if err != nil {
		return Receipt{}, err
	}
	return c.commit(ctx, signed)
}

// Sign returns a transaction with a random nonce, which expires after nearly the network's max_lifetime. Store it with its method Bytes,
// and read it with block.DecodeTx.
func (c *Client) Sign(ctx context.Context, payload []byte) (*block.Tx, error) {
	signed, err := c.sign(ctx, payload)
	return signed.Tx, err
}

// Commit submits a signed transaction, and waits until it is committed and executed, it has expired, or ctx is done. It may be called
// any number of times, by any client. A refusal says nothing about earlier calls with the same transaction.
func (c *Client) Commit(ctx context.Context, tx *block.Tx) (Receipt, error) {
	if tx == nil || tx.Kind != block.KindPayload {
		return Receipt{Tx: tx}, errors.New("committing: want a signed transaction with a payload")
	}
	return c.commit(ctx, failover.Signed{Tx: tx})
}

func (c *Client) sign(ctx context.Context, payload []byte) (failover.Signed, error) {
	if c.key.IsZero() {
		return failover.Signed{}, errors.New("signing: client.Config.Key is not set: use sig.LoadOrCreateKey or sig.Generate")
	}
	status, err := c.recentStatus(causeless{ctx})
	if err != nil {
		return failover.Signed{}, withCause(ctx, err)
	}
	network, err := block.ParseID(status.GenesisId)
	if err != nil {
		return failover.Signed{}, fmt.Errorf("the node's genesis: %w", err)
	}
	fields := block.TxFields{Nonce: rand.Uint64(), Expiry: refusal.SafeExpiry(c.peers.Height(), status.Limits.GetMaxLifetime()), Payload: payload}
	return failover.Signed{Tx: c.key.SignTx(network, fields), At: failover.Reached(status)}, nil
}

func (c *Client) recentStatus(ctx context.Context) (*apipb.GetStatusResponse, error) {
	c.mu.Lock()
	status, at := c.status, c.statusAt
	c.mu.Unlock()
	if status != nil && time.Since(at) < statusAge {
		return status, nil
	}
	status, err := c.peers.Status(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status, c.statusAt = status, time.Now()
	return status, err
}

func (c *Client) commit(ctx context.Context, signed failover.Signed) (Receipt, error) {
	r := Receipt{Tx: signed.Tx}
	result, err := c.place(causeless{ctx}, signed, &r)
	if errors.Is(err, ErrExpired) { // the next transaction needs a newer height
		c.mu.Lock()
		c.status = nil
		c.mu.Unlock()
	}
	if err != nil {
		return r, fmt.Errorf("transaction %s: %w", r.Tx.ID().Short(), withCause(ctx, err))
	}
	c.raiseFloor(r.Height)
	if result == nil && c.peers.HasApp() {
		if result, err = c.peers.Result(causeless{ctx}, r.Tx.ID()); err != nil {
			return r, fmt.Errorf("transaction %s in block %d: %w: %w", r.Tx.ID().Short(), r.Height, ErrNoResult, withCause(ctx, err))
		}
	}
	r.Result, r.Executed, r.Truncated = resultOf(result), result != nil, result.GetTruncated()
	return r, nil
}

// place gets a transaction into a block, and notes its place. It returns the result too if the peer's verdict has it.
func (c *Client) place(ctx context.Context, signed failover.Signed, r *Receipt) (*apipb.TxResult, error) {
	if size := signed.Tx.Size(); size > maxRequest {
		return nil, &RefusedError{Code: string(refusal.TooLarge), Reason: fmt.Sprintf("it is too large: %d bytes, want at most the network's max_tx_bytes", size)}
	}
	verdicts, err := c.peers.Submit(ctx, []*block.Tx{signed.Tx}, submitWait, c.patience)
	v := verdicts[0]
	switch code := refusal.Code(v.GetCode()); {
	case err != nil && (v.InDoubt || code == refusal.Undetermined):
		return nil, fmt.Errorf("%w: %w", ErrUnknown, err)
	case err != nil:
		return nil, err
	case v.Height > 0:
		r.Height, r.Index = v.Height, int(v.Index)
		return v.Result, nil
	case v.Status != apicall.StatusRefused:
	case code == refusal.Expired:
		return nil, ErrExpired
	case v.InDoubt, code == refusal.Undetermined:
		return nil, fmt.Errorf("%w: %s", ErrUnknown, v.Reason)
	default:
		return nil, &RefusedError{Code: v.Code, Reason: v.Reason, Check: resultOf(v.Result)}
	}
	outcome, err := c.peers.AwaitOne(ctx, signed)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrUnknown, err)
	case outcome.Dropped:
		return nil, fmt.Errorf("%w: %s", ErrUnknown, outcome.Reason)
	case outcome.Height == 0:
		return nil, ErrExpired
	}
	r.Height, r.Index = outcome.Height, int(outcome.Index)
	return outcome.Result, nil
}

func resultOf(r *apipb.TxResult) app.Result {
	return app.Result{Code: r.GetCode(), Log: r.GetLog(), Data: r.GetData()}
}
