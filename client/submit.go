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
	// Tx is the signed transaction. It is also set with an error, unless the call has ended before the signing.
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

// Submit signs a payload and commits it. Concurrent calls share requests, and have no order: see SubmitAll.
func (c *Client) Submit(ctx context.Context, payload []byte) (Receipt, error) {
	slot, err := c.peers.Enter(causeless{ctx}, block.TxOverhead+len(payload)) // first, so that the wait costs no lifetime
	if err != nil {
		return Receipt{}, withCause(ctx, err)
	}
	defer slot.Leave()

	signed, err := c.sign(ctx, payload)
	if err != nil {
		return Receipt{}, err
	}
	return c.commit(ctx, slot, signed)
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

	slot, err := c.peers.Enter(causeless{ctx}, tx.Size())
	if err != nil {
		return Receipt{Tx: tx}, withCause(ctx, err)
	}
	defer slot.Leave()
	return c.commit(ctx, slot, failover.Signed{Tx: tx})
}

func (c *Client) sign(ctx context.Context, payload []byte) (failover.Signed, error) {
	sign, err := c.signer(ctx)
	if err != nil {
		return failover.Signed{}, err
	}
	return sign(payload), nil
}

// signer returns a function that signs payloads. They get one expiry, so a peer that is behind takes all of them or none.
func (c *Client) signer(ctx context.Context) (func(payload []byte) failover.Signed, error) {
	if c.key.IsZero() {
		return nil, errors.New("signing: client.Config.Key is not set: use sig.LoadOrCreateKey or sig.Generate")
	}
	status, err := c.recentStatus(causeless{ctx})
	if err != nil {
		return nil, withCause(ctx, err)
	}
	network, err := block.ParseID(status.GenesisId)
	if err != nil {
		return nil, fmt.Errorf("the node's genesis: %w", err)
	}

	expiry := refusal.SafeExpiry(c.peers.Height(), status.Limits.GetMaxLifetime())
	return func(payload []byte) failover.Signed {
		fields := block.TxFields{Nonce: rand.Uint64(), Expiry: expiry, Payload: payload}
		return failover.Signed{Tx: c.key.SignTx(network, fields), At: failover.Reached(status)}
	}, nil
}

// recentStatus returns a status for signing. Concurrent calls take turns, so that one request serves all. If that is slow,
// each asks by itself, and so has its own patience and errors.
func (c *Client) recentStatus(ctx context.Context) (*apipb.GetStatusResponse, error) {
	select {
	case c.statusTurn <- struct{}{}:
		defer func() { <-c.statusTurn }()
	case <-time.After(statusAge):
	case <-ctx.Done():
	}

	c.mu.Lock()
	status, at := c.status, c.statusAt
	c.mu.Unlock()
	if status != nil && time.Since(at) < statusAge {
		return status, nil
	}

	status, err := c.peers.Status(ctx)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status, c.statusAt = status, time.Now()
	return status, nil
}

func (c *Client) commit(ctx context.Context, slot *failover.Slot, signed failover.Signed) (Receipt, error) {
	if size := signed.Tx.Size(); size > maxRequest {
		reason := fmt.Sprintf("it is too large: %d bytes, want at most the network's max_tx_bytes", size)
		return c.conclude(ctx, signed, failover.Verdict{}, &RefusedError{Code: string(refusal.TooLarge), Reason: reason})
	}

	verdicts, errs := slot.Commit(causeless{ctx}, []*block.Tx{signed.Tx})
	receipt, err := c.conclude(ctx, signed, verdicts[0], errs[0])
	if err == nil {
		slot.Progress() // a look-up may have found the outcome
	}
	return receipt, err
}

// conclude waits for the outcome of a transaction, given the last verdict and the error of its submission.
func (c *Client) conclude(ctx context.Context, signed failover.Signed, v failover.Verdict, err error) (Receipt, error) {
	r := Receipt{Tx: signed.Tx, Height: v.GetHeight(), Index: int(v.GetIndex())}
	var result *apipb.TxResult
	switch {
	case r.Height > 0:
		result = v.Result
	case err == nil:
		result, err = c.place(causeless{ctx}, signed, v, &r)
	case v.InDoubt, v.GetCode() == string(refusal.Undetermined):
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	}

	if errors.Is(err, ErrExpired) { // the next transaction needs a newer height
		c.mu.Lock()
		c.status = nil
		c.mu.Unlock()
	}
	if r.Height == 0 {
		return r, fmt.Errorf("transaction %s: %w", r.Tx.ID().Short(), withCause(ctx, err))
	}

	c.raiseFloor(r.Height)
	if err == nil && result == nil && c.peers.HasApp() {
		result, err = c.peers.Result(causeless{ctx}, r.Tx.ID())
	}
	if err != nil {
		return r, fmt.Errorf("transaction %s in block %d: %w: %w", r.Tx.ID().Short(), r.Height, ErrNoResult, withCause(ctx, err))
	}
	r.Result, r.Executed, r.Truncated = resultOf(result), result != nil, result.GetTruncated()
	return r, nil
}

// place waits until a block has a submitted transaction, and records its height and index.
// It also returns the application's result, if the peer's answer has it.
func (c *Client) place(ctx context.Context, signed failover.Signed, v failover.Verdict, r *Receipt) (*apipb.TxResult, error) {
	switch code := refusal.Code(v.GetCode()); {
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
