package txslice

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

func ids(names string) (list []wire.PeerID) {
	for _, name := range names {
		list = append(list, wire.PeerID(name))
	}
	return list
}

func TestDistantRelaysAreUsedOnlyIfTheLoadNeedsThem(t *testing.T) {
	const light, heavy = 50_000, 5_000_000 // bytes a second

	for _, c := range []struct {
		name             string
		distant, avoided string
		load             int
		want             string
	}{
		{"equal links", "", "", light, "abcdefgh"},
		{"a quarter under a heavy load", "gh", "", heavy, "abcdef"},
		{"several under a light load", "fgh", "", light, "abcde"},
		{"several under a heavy load", "fgh", "", heavy, "abcdefgh"},
		{"a failed one counts as omitted", "h", "ab", heavy, "cdefgh"},
		{"most", "defgh", "", light, "abcdefgh"},
		{"near ones have failed", "fgh", "ab", light, "cdefgh"},
	} {
		m := newMesh(t)
		o := m.peers[origin]
		o.received.add(m.now, c.load)
		for _, id := range ids(c.distant) {
			o.SetDistance(id, 2*delay)
		}
		for _, id := range ids(c.avoided) {
			o.byID[id].standing.fail(m.now, fewRelays)
		}

		if got := o.Relays(m.now); !slices.Equal(got, ids(c.want)) {
			t.Errorf("%s: the relays are %v, want %s", c.name, got, c.want)
		}
	}
}

func TestOneLargeBatchIsAHeavyLoad(t *testing.T) {
	for bytes, want := range map[int]int{4000: 5, 60_000: 8} {
		m := newMesh(t)
		o := m.peers[origin]
		for _, id := range ids("fgh") {
			o.SetDistance(id, 2*delay)
		}

		o.Publish(m.now, []*block.Tx{m.tx(bytes)})
		if got := o.Relays(m.now); len(got) != want {
			t.Errorf("%d bytes take the relays %v, want %d", bytes, got, want)
		}
	}
}

func TestLeaderOfASmallNetworkReplacesADistantRelay(t *testing.T) {
	for _, c := range []struct {
		name                                  string
		neighbours                            string
		distant, avoided, declining, strained string
		want                                  string
	}{
		{name: "equal links", neighbours: "Lab", want: "ab"},
		{name: "a distant relay", neighbours: "Lab", distant: "b", want: "aL"},
		{name: "the leader is distant too", neighbours: "Lab", distant: "Lb", want: "ab"},
		{name: "it has failed", neighbours: "Lab", distant: "b", avoided: "L", want: "ab"},
		{name: "it is strained", neighbours: "Lab", distant: "b", strained: "L", want: "ab"},
		{name: "it declines", neighbours: "Lab", distant: "b", declining: "L", want: "ab"},
		{name: "the others suffice", neighbours: "Labc", distant: "c", want: "ab"},
		{name: "a larger network", neighbours: "Labcde", distant: "de", want: "abcde"},
		{name: "the origin leads", neighbours: "abc", distant: "c", want: "ab"},
		{name: "it needs no more relays than others", neighbours: "abcdef", distant: "ef", want: "abcd"},
	} {
		now := time.Unix(1000, 0)
		o := New(origin, 1)
		o.received.add(now, 5_000_000)

		o.SetLeader(origin)
		for _, id := range ids(c.neighbours) {
			o.PeerUp(id, delay, false)
			if id == leader {
				o.SetLeader(leader)
			}
		}

		for _, id := range ids(c.distant) {
			o.SetDistance(id, 2*delay)
		}
		for _, id := range ids(c.avoided) {
			o.byID[id].standing.fail(now, fewRelays)
		}
		for _, id := range ids(c.strained) {
			o.byID[id].strain.seenAt = now
		}
		for _, id := range ids(c.declining) {
			o.byID[id].relaying.Declined = true
		}

		if got := o.Relays(now); !slices.Equal(got, ids(c.want)) {
			t.Errorf("%s: the relays are %v, want %s", c.name, got, c.want)
		}
	}
}

func TestVotersAndThenDistantPeersGetASliceFirst(t *testing.T) {
	for orderers, want := range map[string]string{"Labc": "bacLgdefh", "L": "bgacdefhL"} {
		relay := newMesh(t).peers[origin]
		relay.SetOrderers(ids(orderers))
		relay.SetDistance("b", 2*delay)
		relay.SetDistance("g", 2*delay)
		relay.SetDistance("h", delay+time.Millisecond)

		got := relay.receiversOf("")
		relay.sortByUrgency(got)
		if !slices.Equal(got, ids(want)) {
			t.Errorf("with the orderers %s the order is %v, want %s", orderers, got, want)
		}
	}
}
