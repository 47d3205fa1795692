package sweep

import (
	"testing"
	"time"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// addRun adds a run to a curve. Unless it is changed, two peers commit its bytes in 100 ms, and the bound is a second.
func addRun(t *testing.T, c *Curve, bytes int, change func(*outcome.Outcome)) Point {
	t.Helper()
	s := scenario.Defaults()
	s.Peers = 2
	plan, err := Plan(s, 1e6)
	if err != nil {
		t.Fatal(err)
	}

	peer := outcome.Peer{Alive: true, Durable: []time.Duration{100 * time.Millisecond}}
	o := &outcome.Outcome{
		End: time.Minute, LoadTime: time.Second, Peers: []outcome.Peer{peer, peer},
		Requests: []outcome.Request{{Txs: 1, Bytes: bytes, Height: 1}},
	}
	change(o)
	return c.Add(plan, o, 1000)
}

func sound(*outcome.Outcome)  {}
func late(o *outcome.Outcome) { o.Peers[1].Durable = []time.Duration{2 * time.Second} }
func busy(o *outcome.Outcome) { o.Refusals = []outcome.Request{{Peer: 1, Txs: 1, Bytes: 1000}} }

func TestOverloadIsNotCarriedAndIsNoFailure(t *testing.T) {
	down := func(o *outcome.Outcome) {
		busy(o)
		o.Peers[1].Down(0)
	}
	for name, c := range map[string]struct {
		change   func(*outcome.Outcome)
		carried  bool
		breaches int
	}{
		"sound":   {sound, true, 0},
		"down":    {down, true, 0},
		"late":    {late, false, 0},
		"busy":    {busy, false, 0},
		"backlog": {func(o *outcome.Outcome) { o.Backlog = 1 }, false, 0},
		"lost":    {func(o *outcome.Outcome) { o.Backlog, o.LostTxs = 1, []string{"one"} }, false, 1},
	} {
		if p := addRun(t, &Curve{}, 1, c.change); p.Carried != c.carried || len(p.Breaches) != c.breaches {
			t.Errorf("%s: carried is %v, with the breaches %q", name, p.Carried, p.Breaches)
		}
	}
}

func TestCurveCarriesUntilTheFirstCliffAndEndsAfterTwoOverloads(t *testing.T) {
	var c Curve
	runs := []func(*outcome.Outcome){sound, sound, late, busy, sound, busy, busy}
	for i, change := range runs {
		addRun(t, &c, 100*(i+1), change)
		if isLast := i == len(runs)-1; c.IsSaturated() != isLast {
			t.Errorf("after run %d saturated is %v", i, !isLast)
		}
	}
	if c.Carries != 8*200 {
		t.Errorf("it carries %v bit/s, want the second load", c.Carries)
	}
}
