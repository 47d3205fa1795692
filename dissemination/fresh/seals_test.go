package fresh

import (
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// withUnsealedBlock returns a peer among some members that holds an unsealed block. Of its neighbours "old" assembles no seals.
func withUnsealedBlock(members int) (*Engine, *message.Seal) {
	current := []wire.PeerID{"leader", "a", "b", "c", "d", "e", "f", "g", "h"}
	e := engine(append(current, "old")...)
	e.SetOrderers(message.Orderers{NeedSeal: true, Threshold: 3, Peers: map[block.PublicKey]wire.PeerID{{1}: "leader"}})
	e.SetMembers(members)
	for _, p := range current {
		e.SupportsPartialSeals(p)
	}
	d := message.Block{ID: blockID(1), Height: 1, Txs: 1, BodyBytes: txBytes, Signer: block.PublicKey{1}}
	e.OnAnnounce(start, "leader", &message.Announce{Block: d, Complete: true}, nil)
	e.Effects()
	return e, &message.Seal{Block: d.ID, Height: 1}
}

func receiversOfSeals(e *Engine) (to []wire.PeerID) {
	for _, x := range messages[*message.Seal](e.Effects()) {
		to = append(to, x.To...)
	}
	return to
}

func TestOnlyAnOrderersNeighbourRelaysItsPartialSeal(t *testing.T) {
	for _, tc := range []struct {
		members int
		from    wire.PeerID
		want    int
	}{{1000, "leader", 8}, {1000, "a", 0}, {11, "leader", 0}, {11, "", 8}} {
		e, m := withUnsealedBlock(tc.members)
		e.PartlySealed(tc.from, m)
		if to := receiversOfSeals(e); len(to) != tc.want || slices.Contains(to, "old") || slices.Contains(to, "leader") {
			t.Errorf("among %d members a partial seal from %q goes to %v, want %d current peers that do not order", tc.members, tc.from, to, tc.want)
		}
	}
}

func TestAssembledSealIsRelayedLikeAnyOther(t *testing.T) {
	const want = 9
	for _, partial := range []int{2, 3} {
		e, m := withUnsealedBlock(1000)
		for range partial {
			e.PartlySealed("a", m)
		}
		e.Sealed(start, "a", m)
		if to := receiversOfSeals(e); len(to) != want || !slices.Contains(to, "old") {
			t.Errorf("after %d partial seals the seal goes to %v, want %d neighbours with the old one", partial, to, want)
		}
	}
}

func TestSealAboveAnUnsealedBlockCausesAPull(t *testing.T) {
	e, _ := withUnsealedBlock(1000)
	d := message.Block{ID: blockID(2), Height: 2, Txs: 1, BodyBytes: txBytes, Signer: block.PublicKey{1}}
	e.OnAnnounce(start, "leader", &message.Announce{Block: d, Complete: true}, nil)
	e.Sealed(start, "a", &message.Seal{Block: d.ID, Height: d.Height})

	e.Tick(start.Add(gapDelay))
	if len(messages[*message.Pull](e.Effects())) != 1 {
		t.Error("the missing seal is not pulled")
	}
}

func TestFollowerSendsItsSignatureOrTheSeal(t *testing.T) {
	e, m := withUnsealedBlock(11)
	e.SetOrderers(message.Orderers{NeedSeal: true, Threshold: 3, Peers: map[block.PublicKey]wire.PeerID{{1}: "leader", {2}: "a", {3}: "b"}})
	e.OnRelaying("a", &message.Relaying{Unreached: 1})
	e.OnRelaying("b", &message.Relaying{Declined: true})
	e.PartlySealed("", m)
	e.Effects()

	e.Sealed(start, "", m)
	got := slices.Sorted(slices.Values(receiversOfSeals(e)))
	if want := []wire.PeerID{"a", "c", "d", "e", "f", "g", "h", "old"}; !slices.Equal(got, want) {
		t.Errorf("after the signature the seal goes to %v, want %v, without the orderers that hear all signatures", got, want)
	}

	e, m = withUnsealedBlock(11)
	e.Sealed(start, "", m)
	if got := receiversOfSeals(e); len(got) != 10 {
		t.Errorf("without the signature the seal goes to %v, want all neighbours", got)
	}
}

func TestFollowerSendsBothWhileEverySignatureIsNeeded(t *testing.T) {
	e, m := withUnsealedBlock(11)
	e.SetOrderers(message.Orderers{NeedSeal: true, Threshold: 3, Peers: map[block.PublicKey]wire.PeerID{{1}: "leader", {2}: "a", {3}: "down"}})
	e.PartlySealed("", m)
	e.Effects()

	e.Sealed(start, "", m)
	if got := receiversOfSeals(e); len(got) != 10 {
		t.Errorf("the seal goes to %v, want all neighbours", got)
	}
}
