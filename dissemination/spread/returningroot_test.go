package spread

import (
	"testing"

	"grapevine/dissemination/message"
)

// A peer catches up through the replacement of the root and its return, and so discards an assignment that is current. The root
// assigns it the same stripes again, and has to say so.
func TestRelayCatchesUpThroughReturnOfRoot(t *testing.T) {
	root, relay := inForests(orderers("x"), stripes, stripes), New(Config{Self: "p00"}, 1)
	relay.SetMembers(1000)
	relay.SetOrderers(orderers("x"))
	relay.PeerUp(start, "x")
	relay.SupportsForests(start, "x")
	deliver := func(ms int, from, to *Spreader) {
		for _, x := range run(from, ms, ms) {
			if x.to != to.cfg.Self {
				continue
			}
			switch m := x.msg.(type) {
			case *message.Graft:
				to.OnGraft(at(ms), from.cfg.Self, m)
			case *message.Stripes:
				to.OnStripes(at(ms), from.cfg.Self, m)
			}
		}
	}
	for ms := 0; ms < 5000; ms += 10 {
		if ms == 1000 {
			relay.SetOrderers(orderers("b"))
			relay.SetOrderers(orderers("x"))
		}
		deliver(ms, root, relay)
		deliver(ms, relay, root)
	}
	if got, want := relay.byID["x"].link.parentIn, root.byID["p00"].link.childIn; got != want || want == 0 {
		t.Errorf("the relay takes the stripes %x from the root, which has assigned it %x", got, want)
	}
}
