package testapp

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"grapevine/app"
	"grapevine/block"
)

// CodeSequence is the code of a payload that is out of sequence.
const CodeSequence = 32

// Account is an application that checks transactions as the Cosmos SDK does. A payload is a sequence number of its one account, from 0 on.
// Check has a state of its own, which Commit resets. A payload with the prefix "+" stands for one with a forged signature, which only
// Recheck accepts. It implements execution.Foreign.
type Account struct {
	App
	commits atomic.Uint64

	mu                        sync.Mutex
	committed, working, check int // the next sequence number
}

func judge(txs []*block.Tx, next *int, verify bool) []app.Result {
	results := make([]app.Result, len(txs))
	for i, t := range txs {
		if n, err := strconv.Atoi(string(t.Payload)); err != nil || n != *next || verify && t.Payload[0] == '+' {
			results[i] = app.Result{Code: CodeSequence, Log: fmt.Sprintf("expected %d, got %s", *next, t.Payload)}
			continue
		}
		*next++
	}
	return results
}

func (a *Account) checkAs(ctx context.Context, point string, txs []*block.Tx) ([]app.Result, error) {
	if err := a.at(ctx, point, func() {}); err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return judge(txs, &a.check, point == "Check"), nil
}

// Check implements app.Application.
func (a *Account) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	return a.checkAs(ctx, "Check", txs)
}

// Recheck implements execution.Foreign. It calls the function of SetHook with the name "Recheck".
func (a *Account) Recheck(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	return a.checkAs(ctx, "Recheck", txs)
}

// CheckState implements execution.Foreign.
func (a *Account) CheckState() uint64 { return 1 + a.commits.Load() }

// Execute implements app.Application.
func (a *Account) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	o, err := a.App.Execute(ctx, b)
	a.mu.Lock()
	defer a.mu.Unlock()
	o.Results = judge(b.Txs, &a.working, true)
	return o, err
}

// Commit implements app.Application.
func (a *Account) Commit(ctx context.Context) error {
	if err := a.App.Commit(ctx); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.committed, a.check = a.working, a.working
	a.commits.Add(1)
	return nil
}

// Next returns the next sequence number of the committed state.
func (a *Account) Next() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.committed
}
