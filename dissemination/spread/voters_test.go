package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// The nearest orderers get all data of a proposal from the leader, once, unless that takes longer than the relays do.
func TestOrderersGetAProposalDirectly(t *testing.T) {
	for name, tc := range map[string]struct {
		members, others, bytes int
		isSealed               bool
		want                   []wire.PeerID
	}{
		"in stripes":            {1000, 8, 20_000, false, []wire.PeerID{"a", "b", "c"}},
		"only to a quorum":      {1000, 8, 75_000, false, []wire.PeerID{"b", "c"}},
		"too large":             {1000, 8, 150_000, false, nil},
		"sealed":                {1000, 8, 20_000, true, nil},
		"in a full mesh":        {13, 9, 20_000, false, []wire.PeerID{"a", "b", "c"}},
		"with too few to relay": {12, 8, 20_000, false, nil},
	} {
		o, voters := orderers("x", "a", "b", "c"), []wire.PeerID{"a", "b", "c"}
		o.NeedSeal, o.Threshold = true, 3
		s := inForests(o, tc.others, 0)
		for i, p := range voters {
			s.PeerUp(start, p)
			s.SetPath(p, wire.Path{Delay: time.Duration(51-i) * time.Millisecond})
		}
		s.SetMembers(tc.members)
		run(s, 0, 1000)
		d, send := described(t, 1, tc.bytes), s.Proposed
		if d.Signer = keyOf("x"); tc.isSealed {
			send = s.Published
		}
		send(at(1000), d, Unpooled{Symbols: d.BodyCode.Data})
		shards, to := only[*message.Shards](run(s, 1000, 1040))
		data := map[wire.PeerID]int{}
		for i, m := range shards {
			if m.Span.First < d.BodyCode.DataLeaves() {
				data[to[i]] += m.Span.Leaves
			}
		}
		got := slices.DeleteFunc(append(voters, names(tc.others)...), func(p wire.PeerID) bool { return data[p] != d.BodyCode.DataLeaves() })
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v get all %d data leaves from the leader, want %v; the counts are %v", name, got, d.BodyCode.DataLeaves(), tc.want, data)
		}
	}
}

// leadingUplink is newUplink for a full mesh whose producer is one of four orderers.
func leadingUplink() (u *uplink, voters []wire.PeerID) {
	u, voters = newUplink(34), []wire.PeerID{"a", "b", "c"}
	for _, p := range voters {
		u.PeerUp(start, p)
		u.SetPath(p, wire.Path{Delay: 50 * time.Millisecond})
	}
	o := orderers(producer, "a", "b", "c")
	o.NeedSeal, o.Threshold = true, 3
	u.SetOrderers(o)
	return u, voters
}

// An orderer can use no shard before the announcement, and keeps only maxEarlyPerPeer of them until then.
func TestAnnouncementToOrderersDoesNotWait(t *testing.T) {
	u, voters := leadingUplink()
	d := described(t, 1, 70_000)
	u.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	idle, wait := u.IdleNeighbours(d.ID)
	shards, to := only[*message.Shards](run(u.Spreader, 0, 0))
	bytes := map[wire.PeerID]int{}
	for i, m := range shards {
		bytes[to[i]] += earlyShards{msg: m}.size()
	}
	for _, p := range voters {
		if bytes[p] > 0 && slices.Contains(idle, p) {
			t.Errorf("%s gets %d bytes of shards %v before the announcement, and keeps %d", p, bytes[p], wait, maxEarlyPerPeer)
		}
	}
}
