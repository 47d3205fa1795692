package life

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

const tagAction = "set tags"

// tagActions are the actions that only addTags chooses.
var tagActions = []action{{tagAction, 0, (*network).setTags}}

// addTags inserts changes of tags just before some steps, for the peers of these steps. They take no time.
func addTags(rng *rand.Rand, steps []step) (out []step) {
	for _, s := range steps {
		if rng.IntN(3) == 0 {
			out = append(out, step{Action: tagAction, Peer: s.Peer, Arg: rng.IntN(720)})
		}
		out = append(out, s)
	}
	return out
}

// setTags sets a tag of a running peer, or removes all.
func (w *network) setTags(s step) bool {
	p := w.selected(s)
	if !p.runs() {
		return false
	}
	if err := p.node().SetTags(variant(s.Arg, nil, map[string]string{"role": fmt.Sprint(s.Arg)}), variant(s.Arg/2, nil, []string{"name", "role"})...); err != nil {
		w.fail("valid tags are refused", "%v: %v", p, err)
	}
	return true
}

// checkTags checks that all peers learn the current tags of all others. All peers have to run.
func (w *network) checkTags() {
	if o := w.setup.Outages; o != nil && len(o.OnlyDialOut) > 1 && !w.setup.Permissioned {
		return // these members cannot verify each other
	}

	isUnknown := func(owner *peer) bool {
		id := owner.node().ID()
		return slices.ContainsFunc(w.admitted(), func(p *peer) bool { return !maps.Equal(p.node().Tags(id), owner.node().Tags(id)) })
	}
	if !w.waitFor(patience, func() bool { return !slices.ContainsFunc(w.admitted(), isUnknown) }) {
		w.stalled("the tags of a peer do not reach all others", w.admitted()[slices.IndexFunc(w.admitted(), isUnknown)])
	}
}
