package dissemination

import (
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/ledger"
)

// runRefuted halts a peer without blocks by evidence against the first orderer. The network has replaced that orderer at height 6, and
// has 20 blocks. The harness has the key of the second orderer.
func runRefuted(t *testing.T, test func(d *harness, source *ledger.Ledger)) {
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10}, func(d *harness) {
		source := d.emptyLedger()
		defer source.Close()
		d.receive("b", &message.Evidence{Proof: haltCase{fault: 1, end: replacement}.build(d, source).Encode()})
		if d.driver.Halted() == nil {
			t.Fatal("the peer has not halted")
		}
		test(d, source)
	})
}

// refuteAt sends the peer a refutation that ends with the header at a height, after a change of that header.
func (d *harness) refuteAt(source *ledger.Ledger, height uint64, change func(*block.Header)) {
	s, err := source.Snapshot(height)
	if err != nil {
		d.t.Fatal(err)
	}
	change(&s.Last.Header)
	s.Last.SignedHeader = d.orderer.SignHeader(s.Last.Header)
	d.receive("b", &message.Evidence{Proof: s.EncodeRefutation()})
}

// A refutation excuses only the orderer that has been replaced, however late its header is.
func TestARefutationHidesNoFaultOfTheNextOrderer(t *testing.T) {
	runRefuted(t, func(d *harness, source *ledger.Ledger) {
		d.refuteAt(source, 20, func(*block.Header) {})
		d.serve(d.meet("d", source), source)
		first, err := d.ledger.Header(10)
		if err != nil {
			t.Fatal(err)
		}
		second := first.Header
		second.TimeNano++
		d.receive("a", &message.Evidence{Proof: chain.Equivocation(first, d.orderer.SignHeader(second)).Encode()})
		if d.driver.Halted() == nil {
			t.Error("two blocks of the present orderer at one height do not halt the peer")
		}
	})
}

// The next orderer puts a header into a refutation that is not in the chain. That does not keep the peer from the chain's blocks.
func TestAFalseHeaderInARefutationDoesNotHoldAPeer(t *testing.T) {
	for _, height := range []uint64{7, 8, 20} {
		runRefuted(t, func(d *harness, source *ledger.Ledger) {
			d.refuteAt(source, height, func(h *block.Header) { h.Parent = block.ID{1} })
			d.refuteAt(source, 7, func(*block.Header) {})
			d.serve(d.meet("d", source), source)
			if tip, halt := d.ledger.Tip(), d.driver.Halted(); tip != source.Tip() || halt != nil {
				t.Errorf("after a false header at height %d, the peer is at height %d of 20, and halted by %v", height, tip.Height, halt)
			}
		})
	}
}

// A neighbour sends a refutation from a branch that the administrators have abandoned. The peer takes their block nevertheless.
func TestARefutationDoesNotKeepOutTheAdministrators(t *testing.T) {
	runRefuted(t, func(d *harness, abandoned *ledger.Ledger) {
		d.refuteAt(abandoned, 7, func(*block.Header) {})
		source := d.emptyLedger()
		defer source.Close()
		d.orderer = sig.NewKey([32]byte{1})
		d.extend(source, 5)
		d.endHaltIn(source, 12)
		d.serve(d.meet("d", source), source)
		if tip, halt := d.ledger.Tip(), d.driver.Halted(); tip != source.Tip() || halt != nil {
			t.Errorf("the peer is at height %d of %d, and halted by %v", tip.Height, source.Tip().Height, halt)
		}
	})
}
