package txslice

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// omitsDistantRelay reports whether the origin would omit the relay h under a heavy load, if that were distant.
func (m *mesh) omitsDistantRelay() bool {
	o := m.peers[origin]
	o.SetDistance("h", 2*delay)
	o.received.add(m.now, 5_000_000)
	return !slices.Contains(o.Relays(m.now), "h")
}

func (m *mesh) growRoundTrips(relay wire.PeerID) {
	for range leastSamples {
		m.peers[origin].NoteQueueing(m.now, relay, 2*strainedQueueing)
	}
}

// relayLate makes a relay deliver a batch of another peer long after its manifest.
func (m *mesh) relayLate(relay wire.PeerID) {
	o, other := m.peers[origin], m.peers["c"]
	other.Publish(m.now, []*block.Tx{m.tx(60_000)})
	for _, effect := range other.Effects() {
		if manifest, ok := effect.Msg.(*message.Manifest); ok {
			o.Receive(m.now, "c", manifest)
		}
	}

	m.now = m.now.Add(delay + 2*strainedLag)
	for _, slice := range other.sent.list {
		o.Receive(m.now, relay, final(slice.msg))
	}
}

func (m *mesh) requestSliceOf(relay wire.PeerID) {
	o := m.peers[origin]
	i := slices.IndexFunc(o.sent.list, func(s *sentSlice) bool { return s.relay == relay })
	o.Receive(m.now, "b", &message.GetSlices{Numbers: []uint64{o.sent.list[i].msg.Number}})
}

func TestStrainedRelayGetsNoShareOfADistantOne(t *testing.T) {
	for name, showSign := range map[string]func(m *mesh, relay wire.PeerID){
		"round trips": (*mesh).growRoundTrips,
		"lags":        (*mesh).relayLate,
		"a request":   (*mesh).requestSliceOf,
	} {
		m := newMesh(t)
		m.peers[origin].reach.hasEdges = true
		m.peers[origin].Publish(m.now, []*block.Tx{m.tx(60_000)})

		// A distant relay always looks late. If that counted as strain, the origin would never omit it again.
		showSign(m, "h")
		if !m.omitsDistantRelay() {
			t.Errorf("%s: the distant relay's own strain counts", name)
		}

		showSign(m, "a")
		m.now = m.now.Add(MaxAvoid - time.Second)
		if m.omitsDistantRelay() {
			t.Errorf("%s: a near relay's strain does not count", name)
		}

		m.now = m.now.Add(time.Second)
		if !m.omitsDistantRelay() {
			t.Errorf("%s: the strain does not end", name)
		}
	}
}

func TestPacingAndOutliersAreNoStrain(t *testing.T) {
	m := newMesh(t)
	o := m.peers[origin]
	o.reach.hasEdges = true

	for range 20 {
		for _, queueing := range []time.Duration{time.Second, 0, 0, 0} {
			o.NoteQueueing(m.now, "a", queueing)
			o.noteLag(m.now, o.byID["a"], delay+strainedLag+queueing)
		}
	}

	if !m.omitsDistantRelay() {
		t.Error("the origin uses the distant relay")
	}
}

func TestLagsAreNoStrainWithoutEdges(t *testing.T) {
	m := newMesh(t)

	m.relayLate("a")
	if !m.omitsDistantRelay() {
		t.Error("the origin uses the distant relay")
	}
}
