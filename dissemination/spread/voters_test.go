package spread

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// The other orderers get all data of a proposal from the leader, unless that takes longer than the trees do, or the block is sealed already.
func TestOrderersGetAProposalDirectly(t *testing.T) {
	for name, tc := range map[string]struct {
		bytes    int
		send     func(*Spreader, time.Time, message.Block, Unpooled) int
		isDirect bool
	}{
		"small":  {20_000, (*Spreader).Proposed, true},
		"large":  {1 << 20, (*Spreader).Proposed, false},
		"sealed": {20_000, (*Spreader).Published, false},
	} {
		o := orderers("x", "a", "b")
		o.NeedSeal = true
		s := inForests(o, 8, 0)
		for _, p := range []wire.PeerID{"a", "b"} {
			s.PeerUp(start, p)
			s.SetPath(p, wire.Path{Delay: 50 * time.Millisecond})
		}
		run(s, 0, 1000)
		d := described(t, 1, tc.bytes)
		d.Signer = keyOf("x")
		tc.send(s, at(1000), d, Unpooled{Symbols: d.BodyCode.Data})
		shards, to := only[*message.Shards](run(s, 1000, 1040))
		data := map[wire.PeerID]int{}
		for i, m := range shards {
			if m.Span.First < d.BodyCode.DataLeaves() {
				data[to[i]] += m.Span.Leaves
			}
		}
		for _, p := range []wire.PeerID{"a", "b", "p00"} {
			if all := d.BodyCode.DataLeaves(); data[p] > all || (data[p] == all) != (tc.isDirect && o.Has(p)) {
				t.Errorf("%s: %s gets %d of %d data leaves from the leader", name, p, data[p], all)
			}
		}
	}
}
