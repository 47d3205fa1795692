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
		{"one under a heavy load", "h", "", heavy, "abcdefg"},
		{"several under a light load", "fgh", "", light, "abcde"},
		{"several under a heavy load", "fgh", "", heavy, "abcdefgh"},
		{"most", "defgh", "", light, "abcdefgh"},
		{"near ones have failed", "fgh", "ab", light, "cdefgh"},
	} {
		m := newMesh(t)
		o := m.peers[origin]
		o.shortcut.fail(m.now, time.Second)
		o.received.add(m.now, c.load)
		for _, id := range ids(c.distant) {
			o.SetDistance(id, 2*delay)
		}
		for _, id := range ids(c.avoided) {
			o.byID[id].standing.fail(m.now, time.Second)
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
		o.shortcut.fail(m.now, time.Second)
		for _, id := range ids("fgh") {
			o.SetDistance(id, 2*delay)
		}

		o.Publish(m.now, []*block.Tx{m.tx(bytes)})
		if got := o.Relays(m.now); len(got) != want {
			t.Errorf("%d bytes take the relays %v, want %d", bytes, got, want)
		}
	}
}

func TestNearRelaysCarryAnyLoadWhileThatIsFaster(t *testing.T) {
	const distance = 2 * delay
	m := newMesh(t)
	o := m.peers[origin]
	for _, id := range ids("fgh") {
		o.SetDistance(id, distance)
	}

	for _, step := range []struct {
		what         string
		pause, takes time.Duration
		wantRelays   int
	}{
		{"a quick commit", 0, distance, 5},
		{"one that takes as long as the detour alone", 0, 2 * distance, 5},
		{"a slower one", 0, 3 * distance, 8},
		{"a quick one with all relays", time.Second, distance, 8},
		{"a quick one later", keepFor, distance, 5},
		{"a relapse", 0, 3 * distance, 8},
		{"the same pause again", keepFor, distance, 8},
	} {
		m.now = m.now.Add(step.pause)
		o.received.add(m.now, 5_000_000)
		batch := []*block.Tx{m.tx(batchBytes)}
		o.Publish(m.now, batch)

		m.now = m.now.Add(step.takes)
		o.Committed(m.now, batch)
		if got := o.Relays(m.now); len(got) != step.wantRelays {
			t.Fatalf("after %s the relays are %v, want %d", step.what, got, step.wantRelays)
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

func TestSlicesAreLargerOnLongLinks(t *testing.T) {
	for linkDelay, want := range map[time.Duration]int{2 * time.Millisecond: 7, delay: 3} {
		o := New(origin, 1)
		for _, id := range ids("abcdefgh") {
			o.PeerUp(id, linkDelay, false)
		}

		if got := o.sliceCount(8000, 8); got != want {
			t.Errorf("on links of %v a batch has %d slices, want %d", linkDelay, got, want)
		}
	}
}
