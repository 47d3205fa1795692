package dissemination

import (
	"errors"
	"slices"
	"testing"

	"grapevine/p2p/wire"
)

// The callbacks of release bc0ae02 are called as they were: Halted never with nil.
func TestCallbacksOfAnEarlierRelease(t *testing.T) {
	runHarness(t, func(d *harness) {
		var halts []error
		reason := errors.New("reason")
		cfg := New(Config{
			Genesis: d.genesis, Ledger: d.ledger, Pool: d.pool, Host: d,
			Halted: func(err error) { halts = append(halts, err) }, Hear: func(wire.PeerID, []byte) error { return reason },
		}).cfg
		cfg.OnHalted(reason)
		cfg.OnHalted(nil)
		if !slices.Equal(halts, []error{reason}) || cfg.OnOrdering("a", nil) != reason {
			t.Errorf("the halts are %v, or Hear is not called", halts)
		}
	})
}

// A caller of AwaitAdmission or AwaitTurn has nothing to release, so its bytes must not fill the window for ever.
func TestAwaitingHoldsNothing(t *testing.T) {
	runHarness(t, func(d *harness) {
		for i := range 200 {
			if err := errors.Join(d.driver.AwaitAdmission(d.t.Context(), 60_000), d.driver.AwaitTurn(d.t.Context(), 60_000)); err != nil {
				d.t.Fatalf("call %d: %v", i, err)
			}
		}
	})
}
