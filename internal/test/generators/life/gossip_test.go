package life

import (
	"math/rand/v2"
	"time"

	"grapevine/dissemination"
	"grapevine/dissemination/fresh"
)

const gossipAction = "change the gossip"

// gossipActions are the actions that only addGossip chooses.
var gossipActions = []action{{gossipAction, 0, (*network).changeGossip}}

// addGossip inserts changes of the gossip before some steps, in a fifth of the lives. They take no time.
func addGossip(seed uint64, steps []step) (out []step) {
	if seed%5 != 2 {
		return steps
	}

	rng := rand.New(rand.NewPCG(seed, 5))
	for _, s := range steps {
		if rng.IntN(2) == 0 {
			out = append(out, step{Action: gossipAction, Peer: rng.IntN(720), Arg: rng.IntN(720)})
		}
		out = append(out, s)
	}
	return out
}

// changeGossip gives one running peer, or all, other settings until their next start.
func (w *network) changeGossip(s step) bool {
	g := dissemination.Gossip{
		Mode:      variant(s.Arg, fresh.PushPull, fresh.PushOnly, fresh.PullOnly),
		Fanout:    variant(s.Arg/3, 0, 1, 2),
		PullEvery: variant(s.Arg/9, 0, 200*time.Millisecond),
		Log:       variant(s.Arg/18, false, true),
	}

	isApplied := false
	for _, p := range variant(s.Arg/36, w.peers(), []*peer{w.selected(s)}) {
		if !p.runs() {
			continue
		}
		if err := p.node().SetGossip(g); err != nil {
			w.fail("valid settings of the gossip are refused", "%v: %v", p, err)
		}
		isApplied = true
	}
	return isApplied
}
