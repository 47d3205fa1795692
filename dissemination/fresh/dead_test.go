package fresh

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// holdDead makes all peers hold some for dead.
func (w *network) holdDead(dead []*peer) {
	for _, p := range w.peers {
		for _, q := range dead {
			p.engine.SetDead(q.id, true)
		}
	}
}

// pushedShare returns the share of four live receivers that push reaches at a fan-out of 2. The other peers have
// crashed, and their connections remain.
func pushedShare(crashed int, areDetected bool) float64 {
	const live, trials = 5, 500
	reached := 0
	for trial := range uint64(trials) {
		w := newNetwork(100*trial, live+crashed, live+crashed, Config{Mode: PushOnly, Fanout: 2})
		for _, q := range w.peers[live:] {
			clear(q.links) // nothing that it sends arrives
		}
		if areDetected {
			w.holdDead(w.peers[live:])
		}

		proposeMany(w, 1, time.Second, 0, 1, 1)
		for _, p := range w.peers[1:live] {
			reached += len(p.reached)
		}
	}
	return float64(reached) / (trials * (live - 1))
}

func TestDeadNeighboursTakeNoPlaceOfTheFanout(t *testing.T) {
	amongFive := pushedShare(0, true)
	detected := pushedShare(2, true)
	undetected := pushedShare(2, false)
	t.Logf("among five peers %.3f, with two dead ones %.3f, before their detection %.3f", amongFive, detected, undetected)

	if math.Abs(detected-amongFive) > 0.02 {
		t.Error("dead neighbours change the reach of push")
	}
	if undetected > amongFive-0.1 {
		t.Error("the crashes do no harm, so the test proves nothing")
	}
}

func TestWrongVerdictsKeepNoPeerFromItsBlocks(t *testing.T) {
	for name, judge := range map[string]func(w *network){
		"about a receiver":   func(w *network) { w.holdDead(w.peers[6:]) },
		"about the producer": func(w *network) { w.holdDead(w.peers[:1]) },
		"about everybody":    func(w *network) { w.holdDead(w.peers) },
	} {
		for _, cfg := range []Config{{Fanout: 2}, {Mode: PullOnly}, {Mode: PushOnly}} {
			w := newNetwork(1, 7, 6, cfg)
			judge(w)

			proposeMany(w, 5, time.Second, 20*time.Second, 1, 0)
			if got := w.at(5); got != 7 {
				t.Errorf("%s, in the mode %s: %d of 7 peers have all blocks", name, cfg.Mode, got)
			}
		}
	}
}

func TestDeadNeighbourIsChosenOnlyAfterItsReturn(t *testing.T) {
	e := New(Config{Fanout: 2}, 1, start, block.Tip{})
	for _, p := range []wire.PeerID{"a", "b", "c"} {
		e.PeerUp(start, p, 0)
	}

	for i, isDead := range []bool{true, false} {
		e.SetDead("c", isDead)

		var pulled []wire.PeerID
		for range 30 {
			now := e.Deadline()
			e.Tick(now)
			to := only[*message.Pull](t, e).To[0]
			e.OnTip(now, to, &message.Tip{})
			pulled = append(pulled, to)
		}

		hear(e, e.Deadline(), "a", ann(byte(i+1), uint64(i+1)))
		pushed := messages[*message.Announce](e.Effects())[0].To

		if slices.Contains(pulled, "c") == isDead || slices.Contains(pushed, "c") == isDead {
			t.Errorf("c is dead: %v; pulls go to %v, and the push to %v", isDead, pulled, pushed)
		}
	}
}
