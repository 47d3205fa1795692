package execution

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/test/testapp"
)

// brittle accepts the payload "boom", and panics at it after the state has changed.
type brittle struct{ *testapp.Account }

func (b brittle) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	if string(txs[0].Payload) == "boom" {
		return nil, nil
	}
	return b.Account.Check(ctx, txs)
}

func (b brittle) Recheck(ctx context.Context, txs []*block.Tx) (list []app.Result, _ error) {
	for i, t := range txs {
		if string(t.Payload) == "boom" {
			panic("bug")
		}
		one, err := b.Account.Recheck(ctx, txs[i:i+1])
		if err != nil {
			return nil, err
		}
		list = append(list, one...)
	}
	return list, nil
}

// A submission needs a recheck of 2 s first. A block does not wait for its end, and the submission continues after that block.
func TestLongRecheckGivesWayToABlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.app.SetHook(func(_ context.Context, point string, _ uint64) error {
			if point == "Check" || point == "Recheck" {
				time.Sleep(100 * time.Millisecond)
			}
			return nil
		})
		for range 20 * checkUnit {
			w.journal = append(w.journal, w.lasting("refused")...)
		}
		w.start()
		time.Sleep(time.Minute)
		w.runner.checked.mu.Lock()
		w.runner.checked.sent = 0 // as after a block, if the submission comes before the loop's own recheck
		w.runner.checked.mu.Unlock()
		time.AfterFunc(50*time.Millisecond, func() { w.grow("other") })
		time.AfterFunc(400*time.Millisecond, func() {
			if w.app.State().Height != 1 {
				t.Error("the recheck holds a block up")
			}
		})
		w.wantAccepted(true, w.lasting("0"))
	})
}

func TestPanicInARecheckKeepsOtherSequences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.cfg.App = brittle{w.cfg.App.(*testapp.Account)}
		w.start()
		w.wantAccepted(true, w.lasting("boom"))
		w.wantAccepted(true, w.lasting("0"))
		w.grow("other")
		w.wantProblem("")
		w.wantAccepted(true, w.lasting("1"))
	})
}

// slowBrittle is the test application brittle, with a delay of a millisecond for each recheck.
type slowBrittle struct{ brittle }

func (s slowBrittle) Recheck(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	time.Sleep(time.Millisecond)
	return s.brittle.Recheck(ctx, txs)
}

// One client has 64 pending transactions whose recheck panics. Another client submits after each block.
func TestPanickingRechecksFailNoOtherSubmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccountWorld(t)
		w.cfg.App = slowBrittle{brittle{w.cfg.App.(*testapp.Account)}}
		w.app.SetHook(func(_ context.Context, point string, _ uint64) error {
			if point == "Execute" {
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		})
		w.start()
		for range 64 {
			w.wantAccepted(true, w.lasting("boom"))
		}
		const all = 20
		var next int
		var last error
		for range all {
			w.grow("other")
			time.Sleep(10 * time.Millisecond) // during the block
			if _, err := w.runner.Check(t.Context(), w.lasting(fmt.Sprint(next))); err != nil {
				last = err
			} else {
				next++
			}
			time.Sleep(time.Second)
		}
		if next < all {
			t.Errorf("%d of %d valid submissions are refused: %v", all-next, all, last)
		}
	})
}
