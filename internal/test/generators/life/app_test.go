package life

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/testapp"
)

// In some lives each peer has an application in a process of its own, which outlives the peer, its ledger and its home. It gets each block
// once, no replica is reported as diverged, and in the end all have the state and the results that follow from the chain.

const (
	killAppAction    = "kill the application"
	restartAppAction = "restart the application"
	crashAppAction   = "crash the application within a block"
	hangAppAction    = "hang the application"
)

// appActions are the actions that only addApps chooses.
var appActions = []action{
	{killAppAction, 0, onApp((*peer).killApp)},
	{restartAppAction, 0, onApp((*peer).restartApp)},
	{crashAppAction, 0, onApp((*peer).crashApp)},
	{hangAppAction, 0, onApp((*peer).hangApp)},
}

// addApps gives the peers of a life applications, and adds steps for them.
func addApps(rng *rand.Rand, s *setup, steps []step) []step {
	s.Apps = true
	for range 2 + rng.IntN(5) {
		action := choose(rng, killAppAction, restartAppAction, restartAppAction, crashAppAction, crashAppAction, hangAppAction)
		steps = slices.Insert(steps, rng.IntN(len(steps)+1), step{Action: action, Peer: rng.IntN(60), Arg: rng.IntN(720), Millis: rng.IntN(3000)})
	}
	return steps
}

// newApp returns the application of a peer, or nil.
func (w *network) newApp(number int) *testapp.Snapshotting {
	isAnchor := number == 0
	if !w.setup.Apps || w.setup.Mishaps && isAnchor {
		return nil
	}
	return &testapp.Snapshotting{App: &testapp.App{Anonymous: number%2 == 1, Volatile: number%3 == 2}, Padding: snapshotBytes}
}

// replicas returns the admitted peers that have an application.
func (w *network) replicas() []*peer {
	return slices.DeleteFunc(w.admitted(), func(p *peer) bool { return p.app == nil })
}

// onApp returns an action that applies if peers have applications.
func onApp(do func(*peer, step)) func(*network, step) bool {
	return func(w *network, s step) bool {
		if w.setup.Apps {
			do(w.selected(s), s)
		}
		return w.setup.Apps
	}
}

func (p *peer) killApp(step) { p.app.Kill() }

// restartApp restarts the application. One that reports no durable height may have lost any number of blocks.
func (p *peer) restartApp(s step) {
	height := uint64(block.MaxHeight)
	if p.app.Volatile {
		height = p.app.State().Height * variant[uint64](s.Arg, 0, 0, 1, 2, 3) / 3
	}
	p.app.Restart(height)
}

func (p *peer) crashApp(s step) { p.atNextBlock(s, func(context.Context) { p.restartApp(s) }) }

// hangApp delays a call. Later steps may stop the peer meanwhile.
func (p *peer) hangApp(s step) {
	p.atNextBlock(s, func(ctx context.Context) {
		p.appHangs.Add(1)
		defer p.appHangs.Add(-1)
		select {
		case <-time.After(variant(s.Arg, time.Second, 8*time.Second)):
		case <-ctx.Done():
			p.app.Restart(block.MaxHeight) // its connection ends
		}
	})
}

// atNextBlock calls do at some point of the next block's execution.
func (p *peer) atNextBlock(s step, do func(context.Context)) {
	var done atomic.Bool
	p.app.SetHook(func(ctx context.Context, point string, _ uint64) error {
		if point == variant(s.Arg/10, "Execute", "Commit", "Committed") && !done.Swap(true) {
			do(ctx)
		}
		return nil
	})
}

// startApps starts the applications that are down, and ends their faults.
func (w *network) startApps() {
	for _, p := range w.peers() {
		if p.app != nil {
			p.app.SetHook(nil)
			w.waitFor(patience, func() bool { return p.appHangs.Load() == 0 })
			p.app.Restart(block.MaxHeight)
		}
	}
}

// applyAppRemedy does what the manual advises if a restored peer does not know its application's state.
func (p *peer) applyAppRemedy() {
	if p.app == nil || p.vouchIfAsked() || p.applySnapshotRemedy() {
		return
	}
	if !strings.Contains(fmt.Sprint(p.node().Ready()), "this peer has not executed that block") {
		return
	}
	if !p.hasForgot.Load() {
		p.w.fail("a peer refuses the state that it has executed", "%v: %v", p, p.node().Ready())
	}
	p.w.logf("remedy: %v starts with --app-trust", p)
	p.stop()
	p.appTrust = p.app.State().Height
	p.start()
}

// checkApps checks the states and the results of all applications.
func (w *network) checkApps() {
	if !w.setup.Apps {
		return
	}
	tip, txs := w.history.delivered.Load(), map[*block.Tx]uint64{}
	hash, _ := w.history.outcomeAt(tip)
	for height := uint64(1); height <= tip; height++ {
		if _, first := w.history.outcomeAt(height); first.Kind == block.KindPayload {
			txs[first] = height
		}
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	for _, p := range w.replicas() {
		answer, height, err := p.node().Query(ctx, app.Query{}, tip)
		if err != nil || height == tip && !bytes.Equal(answer.Data, hash) {
			w.fail("an application has a wrong state", "%v has %x at height %d, want %x at height %d: %v", p, answer.Data, height, hash, tip, err)
		}
		for t, height := range txs {
			if height < p.ledger().Base() { // the peer may not know the transaction, and would wait for it
				continue
			}
			got, _, err := p.node().Result(ctx, t)
			if mayLack := p.hasForgot.Load() || p.hasAdopted || p.app.Restores.Load() > 0; err != nil && mayLack {
				continue
			}
			if want := testapp.Result(t); err != nil || !bytes.Equal(got.Data, want.Data) || got.Code != want.Code {
				w.fail("a result is wrong or lost", "%v has %+v for the first transaction of block %d: %v", p, got, height, err)
			}
			explore.Count("results", 1)
		}
	}
	for _, p := range w.peers() {
		if p.app == nil {
			continue
		}
		if err := p.app.Violations(); err != nil {
			w.fail("an application is called out of order", "%v: %v", p, err)
		}
	}
}
