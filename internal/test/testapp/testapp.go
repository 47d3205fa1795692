// Package testapp is an application for tests. Its hash covers every block and transaction that it has had, in order, and it records each
// call that breaks the contract of app.Application.
//
// This package is for contributors.
package testapp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"

	"grapevine/app"
	"grapevine/block"
)

// The codes of the payloads that Check refuses, and of those that fail in Execute. They begin with "refuse" and with "fail".
const (
	CodeRefused = 7
	CodeFailed  = 9
)

// App is the application. Its zero value has no state. The result of a payload has the payload as its data, and the answer to a query is
// the hash. The exported fields must be set before its first use.
type App struct {
	// Anonymous leaves State.Block out, as ABCI does. Volatile leaves State.Durable out.
	Anonymous, Volatile bool

	mu         sync.Mutex
	hook       func(ctx context.Context, point string, height uint64) error
	states     []app.State // by height, from 1 on
	staged     *app.State
	down       bool
	lost       bool // it has restarted since the last Info
	wrongFrom  uint64
	violations []error

	isHalfRestored bool // see Snapshotting
}

// SetHook sets a function that is called at the start of each method, with the method's name, and at the point "Committed" at the end
// of Commit. The method returns the hook's error. Nil removes the hook.
func (a *App) SetHook(hook func(ctx context.Context, point string, height uint64) error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hook = hook
}

// Kill makes all calls fail until Restart.
func (a *App) Kill() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.down = true
}

// Restart makes the application forget the blocks above a height. As over a socket, all calls fail until the next Info.
func (a *App) Restart(height uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.down, a.lost, a.states = false, true, a.states[:min(height, uint64(len(a.states)))]
	if a.last().Height == 0 { // also below a restored state
		a.states, a.isHalfRestored = nil, false
	}
}

// Diverge makes the hashes wrong from a height on. Zero corrects the fault, for the blocks that are executed afterwards.
func (a *App) Diverge(from uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wrongFrom = from
}

// State returns the last committed state.
func (a *App) State() app.State {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last()
}

// Violations returns the calls that have broken the contract.
func (a *App) Violations() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return errors.Join(a.violations...)
}

func (a *App) last() app.State {
	if len(a.states) == 0 {
		return app.State{}
	}
	return a.states[len(a.states)-1]
}

// at calls the hook, and then do unless the application is down.
func (a *App) at(ctx context.Context, point string, do func()) error {
	a.mu.Lock()
	hook, height := a.hook, a.last().Height
	a.mu.Unlock()
	if hook != nil {
		if err := hook(ctx, point, height); err != nil {
			return err
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.down || a.lost && point != "Info" {
		return errors.New("connection refused")
	}
	if a.isHalfRestored && !slices.Contains([]string{"Info", "Snapshot", "Restore", "Restoring"}, point) {
		a.violations = append(a.violations, fmt.Errorf("%s at height %d, after an interrupted restore", point, height))
	}
	isOrdered := !slices.Contains([]string{"Info", "Committed", "Recheck", "Write"}, point)
	if isStaged := a.staged != nil; isOrdered && isStaged != (point == "Commit") {
		a.violations = append(a.violations, fmt.Errorf("%s at height %d, with an executed block: %v", point, height, isStaged))
		return errors.New("calls are out of order")
	}
	do()
	return nil
}

// Info implements app.Application.
func (a *App) Info(ctx context.Context, _ app.Network) (s app.State, err error) {
	err = a.at(ctx, "Info", func() { s, a.staged, a.lost = a.last(), nil, false })
	if a.Anonymous {
		s.Block = block.ID{}
	}
	if !a.Volatile {
		s.Durable = s.Height
	}
	return s, err
}

// Check implements app.Application.
func (a *App) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	results := make([]app.Result, len(txs))
	for i, t := range txs {
		if bytes.HasPrefix(t.Payload, []byte("refuse")) {
			results[i] = app.Result{Code: CodeRefused, Log: "as asked"}
		}
	}
	return results, a.at(ctx, "Check", func() {})
}

// Execute implements app.Application.
func (a *App) Execute(ctx context.Context, b app.Block) (o app.Outcome, err error) {
	err = a.at(ctx, "Execute", func() {
		if last := a.last().Height; b.Height != last+1 {
			a.violations = append(a.violations, fmt.Errorf("block %d after block %d", b.Height, last))
		}
		o.Hash = Hash(a.last().Hash, b.ID, b.Txs)
		if b.Height == a.wrongFrom {
			o.Hash[0]++
		}
		for _, t := range b.Txs {
			o.Results = append(o.Results, Result(t))
			if t.Kind != block.KindPayload {
				a.violations = append(a.violations, fmt.Errorf("block %d has a transaction of kind %d", b.Height, t.Kind))
			}
		}
		a.staged = &app.State{Height: b.Height, Hash: o.Hash, Block: b.ID}
	})
	return o, err
}

// Hash returns the hash of the state after a block.
func Hash(before []byte, id block.ID, txs []*block.Tx) []byte {
	h := sha256.New()
	h.Write(before)
	h.Write(id[:])
	for _, t := range txs {
		if t.Kind == block.KindPayload {
			id := t.ID()
			h.Write(id[:])
		}
	}
	return h.Sum(nil)
}

// Result returns the result of a payload.
func Result(t *block.Tx) app.Result {
	if bytes.HasPrefix(t.Payload, []byte("fail")) {
		return app.Result{Code: CodeFailed, Log: "as asked"}
	}
	return app.Result{Data: t.Payload}
}

// Commit implements app.Application.
func (a *App) Commit(ctx context.Context) error {
	if err := a.at(ctx, "Commit", func() { a.states, a.staged = append(a.states, *a.staged), nil }); err != nil {
		return err
	}
	return a.at(ctx, "Committed", func() {})
}

// Query implements app.Application.
func (a *App) Query(ctx context.Context, q app.Query) (r app.Result, err error) {
	err = a.at(ctx, "Query", func() { r = app.Result{Log: q.Path + string(q.Data), Data: a.last().Hash} })
	return r, err
}

// Copy returns another application with a copy of the committed state.
func (a *App) Copy() *App {
	a.mu.Lock()
	defer a.mu.Unlock()
	return &App{Anonymous: a.Anonymous, Volatile: a.Volatile, states: slices.Clone(a.states)}
}
