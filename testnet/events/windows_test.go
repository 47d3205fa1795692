package events

import (
	"math"
	"testing"
	"time"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// windowedWorld returns a network that is just large enough for windows, with a small block and a crash.
func windowedWorld(t *testing.T) *world {
	t.Helper()
	s := scenario.Defaults()
	s.Peers, s.Settings.Neighbours, s.Uneven = minWindowPeers, 8, 0.2
	s.Load.Blocks, s.Load.First, s.Load.BlockSizes = 1, scenario.Duration(2*time.Second), []scenario.Bytes{16 << 10}
	s.Faults = []scenario.Fault{{Kind: scenario.Crash, At: s.Load.First + scenario.Duration(70*time.Millisecond), Peers: []int{7}}}
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	w, err := newWorld(p, scenario.Grapevine)
	if err != nil || w.windows == nil {
		t.Fatalf("no world with windows: %v", err)
	}
	return w
}

// Windows repeat to the bit, and their figures are those of the strict order of time.
func TestLargeWindowsKeepTheOutcome(t *testing.T) {
	run := func(w *world) *outcome.Outcome {
		o, err := w.run(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	strict := windowedWorld(t)
	strict.windows = nil
	got, want := run(windowedWorld(t)).Row(), run(strict).Row()
	if again := run(windowedWorld(t)).Row(); again.Trace != got.Trace {
		t.Errorf("the same seed gave the traces %v and %v", got.Trace, again.Trace)
	}
	for name, pair := range map[string][2]outcome.Figure{"p50": {got.P50, want.P50}, "p99": {got.P99, want.P99}, "copies": {got.Redundancy, want.Redundancy}} {
		if math.Abs(float64(pair[0]/pair[1])-1) > 0.01 {
			t.Errorf("%s is %v with windows, and %v without", name, pair[0], pair[1])
		}
	}
}

// An event of the whole world comes after all earlier events of peers, and before all later ones.
func TestWindowsEndAtEventsOfTheWorld(t *testing.T) {
	w := windowedWorld(t)
	var order []int
	note := func(n int) handler { return handlerFunc(func(*world) { order = append(order, n) }) }
	w.schedule(w.peers[0], 30, note(4))
	w.schedule(w.peers[1], 10, handlerFunc(func(w *world) { w.schedule(w.peers[1], 11, note(1)) }))
	w.schedule(w.peers[1], 12, note(2))
	w.queue.push(20, note(3))
	w.schedule(w.peers[0], 41, note(5))
	w.play(40)
	if len(order) != 4 || order[0] != 1 || order[1] != 2 || order[2] != 3 || order[3] != 4 {
		t.Errorf("the events came in the order %v, want 1 to 4", order)
	}
}
