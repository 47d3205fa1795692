package txroute

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txpace"
	"grapevine/p2p/wire"
)

// slicesSent lets the pacer finish, and returns the slices that have left.
func (o *meshOrigin) slicesSent() (list []Send) {
	o.now = o.now.Add(delay)
	o.step()
	for _, x := range o.Effects() {
		if s, ok := x.(Send); ok && s.Msg.Kind() == "slice" {
			list = append(list, s)
		}
	}
	return list
}

func (o *meshOrigin) fillQueues(names string, bytes int) {
	for _, name := range names {
		o.queued[wire.PeerID(name)] = bytes
	}
}

func TestOriginCopiesNoSliceThatStillQueues(t *testing.T) {
	for queued, wantCopies := range map[int]int{0: 1, 5000: 0} {
		o := newMeshOrigin("")
		o.submit(50_000)
		first := o.slicesSent()[0].Msg.(*message.Slice)
		o.fillQueues(meshNeighbours, queued)

		o.now = o.now.Add(time.Second / 4)
		o.OnSliceMessage(o.now, "A", &message.GetSlices{Numbers: []uint64{first.Number}})
		if copies := len(o.slicesSent()); copies != wantCopies {
			t.Errorf("with queues of %d bytes the origin sends %d copies, want %d", queued, copies, wantCopies)
		}
	}
}

func TestSilentNeighboursAreNoRelaysEvenIfTheyAreMost(t *testing.T) {
	o := newMeshOrigin("")
	o.fillQueues("efghij", maxQueued)
	o.submit(50_000)
	o.now = o.now.Add(time.Second)
	o.step()

	sent := o.slicesSent()
	if len(sent) == 0 || slices.ContainsFunc(sent, func(s Send) bool { return o.queued[s.To[0]] > 0 }) {
		t.Errorf("the origin has sent %v, want slices for the other relays", sent)
	}
}

func TestDroppedReportIsRepeated(t *testing.T) {
	o := newMeshOrigin("")
	o.SetKnownMembers(o.now, len(meshNeighbours)+1)
	o.Effects()

	o.Dropped("c", &message.Relaying{})
	o.SetKnownMembers(o.now, len(meshNeighbours)+1)
	if kinds := o.kindsTo("c"); kinds != "relaying" {
		t.Errorf("the neighbour gets %q", kinds)
	}
}

func TestIdleDistantRelayDoesNotHideAFullUplink(t *testing.T) {
	o := newMeshOrigin("")
	o.cfg.Path = func(id wire.PeerID) wire.Path {
		if id == "j" {
			return wire.Path{Delay: 10 * delay}
		}
		return wire.Path{Delay: delay}
	}
	o.SetKnownMembers(o.now, len(meshNeighbours)+1)

	o.fillQueues("Bcdefghi", maxQueued)
	o.submit(50_000)
	o.now = o.now.Add(2 * txpace.StandingAfter)

	if sent := o.slicesSent(); len(sent) > 0 {
		t.Errorf("%d slices have left through a full uplink", len(sent))
	}
}

func TestFullUplinkGivesTheSliceOfASilentRelayToAnother(t *testing.T) {
	o := newMeshOrigin("")
	o.submit(50_000)
	first := o.slicesSent()[0]
	silent, number := first.To[0], first.Msg.(*message.Slice).Number
	others := strings.NewReplacer(string(silent), "", "A", "").Replace(meshNeighbours)

	o.fillQueues(string(silent), maxQueued)
	o.SetKnownMembers(o.now, len(meshNeighbours)+1)
	o.now = o.now.Add(time.Second)
	o.SetKnownMembers(o.now, len(meshNeighbours)+1)

	o.fillQueues(others, 5000)
	for _, name := range others {
		o.OnSliceMessage(o.now, wire.PeerID(name), &message.GetSlices{Numbers: []uint64{number}})
	}
	if sent := o.slicesSent(); len(sent) != 1 || !sent[0].Msg.(*message.Slice).Relay {
		t.Errorf("the origin sends %d copies, want one that is relayed", len(sent))
	}
}
