package txslice

import (
	"testing"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// These reports keep an origin from slicing, so it has to learn of their end without having sent a slice.
func TestIdleOriginLearnsThatAReportHasEnded(t *testing.T) {
	for name, state := range map[string]message.Relaying{
		"declined": {Declined: true}, // as during an upgrade
		"paused":   {Paused: true},   // as while a peer lacks transaction IDs
		"busy":     {Busy: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMesh(t)
			for _, report := range []message.Relaying{{Behind: true, Paused: true}, state, {}} {
				m.peers["a"].SetRelaying(m.now, report)
				m.run(2 * delay)
			}
			if got := m.peers[origin].byID["a"].relaying; got != (message.Relaying{}) {
				t.Errorf("the origin still believes %+v", got)
			}
		})
	}
}

// Two members have failed, so that all lack them. One neighbour denies that.
func TestOneReportMakesNoOnlyHub(t *testing.T) {
	m := newMesh(t)
	o := m.peers[origin]
	o.SetReach(len(m.ids)+1, 2)
	for _, id := range m.ids {
		o.Receive(m.now, id, &message.Relaying{Unreached: 2})
	}
	o.Receive(m.now, "a", &message.Relaying{Busy: true})

	if o.IsEdge() || o.RelaysAreBusy() {
		t.Error("one of nine neighbours makes the origin hold all its batches")
	}
}

func TestBusyRelaysCountOnlyWithAnHonestOrderer(t *testing.T) {
	for names, want := range map[string]bool{"adefgh": false, "ab": false, "abdef": true} {
		m := newMesh(t)
		o := m.peers[origin]
		for _, name := range names {
			o.Receive(m.now, wire.PeerID(name), &message.Relaying{Busy: true})
		}
		if o.RelaysAreBusy() != want {
			t.Errorf("%s are busy: the origin holds its batches: %v", names, !want)
		}
	}
}
