package txroute

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p/wire"
)

// meshOrigin is a member of a full mesh with the orderers A and B, and eight more neighbours.
type meshOrigin struct {
	*Core
	now     time.Time
	pending []*block.Tx
	queued  map[wire.PeerID]int
}

const meshNeighbours = "ABcdefghij"

// newMeshOrigin returns an origin of which some neighbours run an older release.
func newMeshOrigin(older string) *meshOrigin {
	o := &meshOrigin{now: time.Unix(1000, 0), queued: map[wire.PeerID]int{}}
	o.Core = New(Config{
		Self:           "a",
		MeshDegree:     3,
		SignsManifests: true,
		Pending:        func() []*block.Tx { return o.pending },
		Queued:         func(id wire.PeerID) int { return o.queued[id] },
	}, 1)

	o.SetOrderers(o.now, []wire.PeerID{"A", "B"})
	for _, name := range meshNeighbours {
		o.PeerUp(o.now, wire.PeerID(name), true, delay)
		if !strings.ContainsRune(older, name) {
			o.SupportsSlices(o.now, wire.PeerID(name), delay, false)
		}
	}
	o.Effects() // the first reports
	return o
}

func (o *meshOrigin) submit(size int) {
	t := testTx(len(o.pending), size)
	o.pending = append(o.pending, t)
	o.Submit(o.now, []*block.Tx{t})
	o.step()
}

func (o *meshOrigin) step() {
	o.now = o.now.Add(txs.BatchEvery)
	o.Tick(o.now)
}

// kindsTo drains the effects, and returns the kinds of the messages for a neighbour, except slices.
func (o *meshOrigin) kindsTo(id wire.PeerID) string {
	var kinds []string
	for _, x := range o.Effects() {
		if s, ok := x.(Send); ok && slices.Contains(s.To, id) && s.Msg.Kind() != "slice" {
			kinds = append(kinds, s.Msg.Kind())
		}
	}
	return strings.Join(kinds, " ")
}

func TestWayOfABatchInAFullMesh(t *testing.T) {
	for _, c := range []struct {
		name, older string
		size        int
		want        Stats
		toOrderer   string
	}{
		{"small", "", 250, Stats{Direct: 1}, "txs"},
		{"large", "", txs.BatchBytes, Stats{Sliced: 1}, "manifest"},
		{"an older orderer", "B", txs.BatchBytes, Stats{Sliced: 1}, "txs"},
		{"many older members", "cde", txs.BatchBytes, Stats{Routed: 1}, "txs"},
	} {
		o := newMeshOrigin(c.older)
		o.submit(c.size)
		o.step()
		if got := o.kindsTo("B"); o.Stats() != c.want || got != c.toOrderer {
			t.Errorf("%s: counts %+v, and sends an orderer %q", c.name, o.Stats(), got)
		}
	}
}

func TestBatchesWaitWhileManyQueuesAreLong(t *testing.T) {
	for long, wantSliced := range map[string]uint64{"cde": 2, "cdefg": 1} {
		o := newMeshOrigin("")
		o.submit(txs.BatchBytes)
		for _, name := range long {
			o.queued[wire.PeerID(name)] = maxQueued
		}

		o.submit(txs.BatchBytes)
		isHeld := !o.Outlet().HeldSince.IsZero()
		if o.Stats().Sliced != wantSliced || isHeld != (wantSliced == 1) {
			t.Errorf("with long queues to %s: counts %+v, and reports %+v", long, o.Stats(), o.Outlet())
		}

		clear(o.queued)
		o.step()
		if o.Stats().Sliced != 2 || !o.Outlet().HeldSince.IsZero() {
			t.Errorf("with empty queues: counts %+v, and reports %+v", o.Stats(), o.Outlet())
		}
	}
}

func TestOnlyAFullUplinkHoldsBatchesForLong(t *testing.T) {
	for _, c := range []struct {
		name, long string
		drains     bool
		wantHeld   bool
	}{
		{"most neighbours are slow", "cdefghij", true, false},
		{"all relays are dead", "Bcdefghij", false, false},
		{"the uplink is narrow", "Bcdefghij", true, true},
		{"the uplink is down", meshNeighbours, false, true},
	} {
		o := newMeshOrigin("")
		o.submit(txs.BatchBytes)
		for _, name := range c.long {
			o.queued[wire.PeerID(name)] = maxQueued
		}
		o.submit(txs.BatchBytes)

		for end := o.now.Add(2 * deadAfter); o.now.Before(end); o.step() {
			for id := range o.queued {
				if c.drains {
					o.queued[id]--
				}
			}
		}
		if isHeld := o.HeldBytes() > 0; isHeld != c.wantHeld {
			t.Errorf("%s: the batch is held: %v", c.name, isHeld)
		}
	}
}

func TestHeldBatchTakesNoOtherWay(t *testing.T) {
	o := newMeshOrigin("")
	for _, name := range meshNeighbours {
		o.queued[wire.PeerID(name)] = maxQueued
	}
	o.submit(txs.BatchBytes)

	for height := range uint64(5) {
		o.now = o.now.Add(time.Second)
		o.Committed(o.now, "A", height+1, nil)
		o.step()
	}
	if sent := o.Effects(); len(sent) > 0 || o.listsTxs(false) {
		t.Errorf("sends %v, and reconciles: %v", sent, o.listsTxs(false))
	}

	o.Committed(o.now, "A", 6, o.pending)
	clear(o.queued)
	o.step()
	if o.Stats().Sliced > 0 || !o.Outlet().HeldSince.IsZero() {
		t.Errorf("after its commit: counts %+v, and reports %+v", o.Stats(), o.Outlet())
	}
}

func TestLeaderGetsWhatItHasMissedInAPause(t *testing.T) {
	o := newMeshOrigin("")
	o.OnSliceMessage(o.now, "A", &message.Relaying{Paused: true})
	o.submit(txs.BatchBytes)
	o.OnSliceMessage(o.now, "A", &message.Relaying{})
	o.submit(txs.BatchBytes)

	if got := o.kindsTo("A"); got != "manifest manifest" {
		t.Errorf("the leader gets %q", got)
	}
}

func TestOriginWithoutALinkToARunningLeaderGossips(t *testing.T) {
	o := newMeshOrigin("")
	o.PeerDown(o.now, "A")
	o.submit(txs.BatchBytes) // the leader may have stopped, and its successor needs the order

	o.Committed(o.now, "A", 1, nil)
	o.submit(txs.BatchBytes)
	if got := o.Stats(); got != (Stats{Sliced: 1, Gossiped: 1}) {
		t.Errorf("counts %+v", got)
	}
}

func TestEdgeSlicesEvenSmallBatches(t *testing.T) {
	o := newMeshOrigin("")
	o.SetKnownMembers(o.now, 30)
	o.submit(250)
	if got := o.Stats(); got != (Stats{Sliced: 1}) {
		t.Errorf("counts %+v", got)
	}
}

func TestOnlyMostRelaysCanHoldBatches(t *testing.T) {
	for busy, wantHeld := range map[string]bool{"Bcde": false, "Bcdef": true} {
		o := newMeshOrigin("")
		for _, name := range busy {
			o.OnSliceMessage(o.now, wire.PeerID(name), &message.Relaying{Busy: true})
		}
		o.submit(txs.BatchBytes)
		if isHeld := o.HeldBytes() > 0; isHeld != wantHeld {
			t.Errorf("%s are busy, and the batch is held: %v", busy, isHeld)
		}
	}
}

func TestSmallerPacketsTakeMoreSlices(t *testing.T) {
	for payload, want := range map[int]int{1404: 4, 1243: 5} {
		o := newMeshOrigin("")
		o.cfg.PacketPayload = func(wire.PeerID) int { return payload }
		o.SetKnownMembers(o.now, len(meshNeighbours)+1)

		o.submit(10_400)
		o.now = o.now.Add(time.Second)

		if sent := o.slicesSent(); len(sent) != want {
			t.Errorf("with %d bytes in a packet, %d slices have left, want %d", payload, len(sent), want)
		}
	}
}
