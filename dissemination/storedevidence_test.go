package dissemination

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/ledger"
)

// runWithStoredEvidence runs a test with a peer that has lost its ledger, and has kept its evidence of two blocks at height 5. Source is
// another peer's ledger with the first of them. Its block at height 3 changes the rules.
func runWithStoredEvidence(t *testing.T, maxSnapshot uint64, test func(d *harness, source *ledger.Ledger)) {
	t.Helper()
	var source *ledger.Ledger
	evidence := func(d *harness) *chain.Evidence {
		var err error
		if source, err = ledger.Open(ledger.Config{Genesis: d.genesis}); err != nil {
			t.Fatal(err)
		}
		d.extend(source, 4)
		second := d.blockOn(source.Tip(), []*block.Tx{d.txAt(5, 1)})
		d.extend(source, 5)
		first, err := source.Header(5)
		if err != nil {
			t.Fatal(err)
		}
		return chain.Equivocation(first, second.SignedHeader)
	}
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: maxSnapshot, evidence: evidence}, func(d *harness) {
		defer source.Close()
		d.driver.PeerDown("a")
		d.driver.PeerDown("b")
		d.driver.PeerDown("c")
		test(d, source)
	})
}

// txAt returns a transaction for the block at a height.
func (d *harness) txAt(height, nonce uint64) *block.Tx {
	return sig.NewKey([32]byte{5}).SignTx(d.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: height})
}

// endHaltIn appends the administrators' closing block to a ledger, and blocks of the new orderer up to a height.
func (d *harness) endHaltIn(source *ledger.Ledger, upto uint64) {
	d.t.Helper()
	next := sig.NewKey([32]byte{30})
	change := d.change(source.Tip(), chain.Step{Action: chain.AddOrderer, Key: next.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: d.orderer.Public()})
	d.orderer = administrator
	closing := d.blockOn(source.Tip(), []*block.Tx{change})
	checked, err := source.State().Rules().CheckSealed(closing, sealByAdministrator(administrator, closing), chain.Verified{})
	if err == nil {
		err = source.CommitAll([]*chain.Checked{checked})
	}
	if err != nil {
		d.t.Fatal(err)
	}
	d.orderer = next
	for height := closing.Height + 1; height <= upto; height++ {
		d.commitTo(source, d.txAt(height, height))
	}
}

// The administrators have ended a halt long ago. A peer whose ledger is moved away catches up, with or without a snapshot, although it still
// has the evidence, and cannot verify their block by the first rules.
func TestEvidenceOfAnEndedHaltAfterTheLossOfTheLedger(t *testing.T) {
	for _, maxSnapshot := range []uint64{0, math.MaxUint64} {
		runWithStoredEvidence(t, maxSnapshot, func(d *harness, source *ledger.Ledger) {
			d.endHaltIn(source, 40)
			d.ledger.SetKeep(ledger.Keep{Blocks: 10})
			d.serve(d.meet("a", source), source)
			if err := d.driver.Halted(); err != nil || d.ledger.Tip() != source.Tip() {
				t.Errorf("with snapshots up to %d, the peer is at height %d of 40, and halted by %v", maxSnapshot, d.ledger.Tip().Height, err)
			}
			d.wantNoCharge()
		})
	}
}

// While the halt lasts, such a peer stays halted, and appends neither of the two blocks.
func TestEvidenceOfALastingHaltAfterTheLossOfTheLedger(t *testing.T) {
	runWithStoredEvidence(t, 0, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meet("a", source), source)
		if err := d.driver.Halted(); err == nil || d.ledger.Tip().Height != 4 {
			t.Errorf("the peer is at height %d, want 4; halted by %v", d.ledger.Tip().Height, err)
		}
	})
}

// The evidence is about a branch that the administrators have left out, above the height of their block. A peer that has given up its ledger
// to follow them passes the height of the evidence.
func TestEvidenceOfAnAbandonedBranch(t *testing.T) {
	runWithStoredEvidence(t, 0, func(d *harness, branch *ledger.Ledger) {
		source := d.emptyLedger()
		defer source.Close()
		for height := uint64(1); height <= 3; height++ {
			b, err := branch.Block(height)
			if err == nil {
				err = source.Append(b)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		d.endHaltIn(source, 40)
		d.serve(d.meet("a", source), source)
		if err := d.driver.Halted(); err != nil || d.ledger.Tip() != source.Tip() {
			t.Errorf("the peer is at height %d of 40, and halted by %v", d.ledger.Tip().Height, err)
		}
	})
}

// The rules have changed between the evidence and the end of the halt, so that a peer without a ledger cannot verify the administrators'
// block unless a neighbour refutes the evidence. It names the remedy.
func TestEvidenceBelowAChangeAfterTheLossOfTheLedger(t *testing.T) {
	runWithStoredEvidence(t, 0, func(d *harness, source *ledger.Ledger) {
		d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.SetMaxBlockTxs, Value: 99}))
		d.endHaltIn(source, 40)
		d.serve(d.meet("a", source), source)
		if err := d.driver.Halted(); !strings.Contains(fmt.Sprint(err), "--trust") {
			t.Errorf("the peer is at height %d of 40, and halted by %v", d.ledger.Tip().Height, err)
		}
	})
}
