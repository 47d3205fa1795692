package events

import (
	"testing"
	"time"

	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

// After an outage of 20 s, the next probe would be 12 s away.
func TestConnectionRecoversSoonAfterAnOutage(t *testing.T) {
	for size, isReplaced := range map[int64]bool{1000: false, 1 << 20: true} {
		w, f := flowOf(t, nil)
		var at []time.Duration
		w.apply(scenario.Event{Kind: scenario.Partition, Peers: []int{1}})
		f.send(w, wire.Txs, size, heard{&at})
		w.play(w.now + int64(20*time.Second))
		w.apply(scenario.Event{Kind: scenario.Heal, Peers: []int{1}})
		w.play(w.now + int64(3*time.Second))

		now := w.peers[0].flow(1)
		if isLost := len(at) == 0; now == nil || (now != f) != isReplaced || isLost != isReplaced {
			t.Errorf("%d bytes arrived at %v, and the flow %p is now %p: want replaced = %v", size, at, f, now, isReplaced)
		}
	}
}

func TestOutageShrinksTheWindowOnce(t *testing.T) {
	w, f := flowOf(t, nil)
	w.apply(scenario.Event{Kind: scenario.Partition, Peers: []int{1}})
	f.send(w, wire.Txs, 1<<20, heard{})
	w.play(w.now + int64(10*time.Second))

	if want := int64(initialWindow * 7 / 10); f.window != want {
		t.Errorf("the window has %d bytes, want %d", f.window, want)
	}
}
