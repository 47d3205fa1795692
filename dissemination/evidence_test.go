package dissemination

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p/wire"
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

func TestEquivocationHaltsAndIsBroadcast(t *testing.T) {
	for name, committed := range map[string]bool{"before the first is accepted": false, "after": true} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				txs := d.txs(5)
				tip := d.ledger.Tip()
				first, second := d.blockOn(tip, txs[:2]), d.blockOn(tip, txs[2:4])
				if committed {
					d.pool.Offer(time.Now(), txs)
				}
				d.receive("a", announce(first))
				sent := d.receive("b", announce(second))
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					if len(find[*message.Evidence](sent, p)) != 1 {
						t.Errorf("%s did not get the evidence", p)
					}
				}
				if err := <-d.halted; !strings.Contains(err.Error(), "height 1") {
					t.Errorf("halted with %q, want the height in it", err)
				}
				d.wantNoCharge()
				height := d.ledger.Tip().Height
				d.receive("a", announce(d.blockOn(first.Tip(), txs[4:]), 0))
				if d.ledger.Tip().Height != height {
					t.Error("a block was appended after the equivocation")
				}
			})
		})
	}
}

func TestReceivedEvidenceHalts(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		a, b := d.block(txs[:1]), d.block(txs[1:])
		proof := chain.Equivocation(a.SignedHeader, b.SignedHeader).Encode()
		forged := slices.Clone(proof)
		forged[len(forged)-1]++
		d.receive("a", &message.Evidence{Proof: forged})
		d.wantCharge("signature")
		d.receive("a", &message.Evidence{Proof: proof})
		if err := <-d.halted; err == nil {
			t.Error("halted without a reason")
		}
	})
}

// If storing the evidence fails, it is retried until it succeeds. Meanwhile the peer is halted, broadcasts the
// evidence, and reports that a restart would forget it.
func TestStoringEvidenceIsRetried(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		a, b := d.block(txs[:1]), d.block(txs[1:])
		full, stored := true, make(chan []byte, 1)
		d.driver.cfg.KeepEvidence = func(proof []byte) error { // called by the loop, which also runs the function below
			if full {
				return errors.New("no space left on device")
			}
			stored <- proof
			return nil
		}
		proof := chain.Equivocation(a.SignedHeader, b.SignedHeader).Encode()
		sent := d.receive("a", &message.Evidence{Proof: proof})
		if len(find[*message.Evidence](sent, "b")) != 1 {
			t.Error("the evidence was not broadcast")
		}
		if err := <-d.halted; strings.Contains(err.Error(), "no space") {
			t.Errorf("halted with %q before the evidence was stored", err)
		}
		for range 2 {
			if err := <-d.halted; !strings.Contains(err.Error(), "no space") || !strings.Contains(err.Error(), "before the node is stopped") {
				t.Errorf("halted with %q, want why the evidence is not stored, and what to do", err)
			}
		}
		d.driver.post(func(l *loop, _ time.Time) { full = false })
		if got := <-stored; !slices.Equal(got, proof) {
			t.Errorf("stored %x, want the evidence", got)
		}
		if err := <-d.halted; strings.Contains(err.Error(), "no space") {
			t.Errorf("halted with %q after the evidence was stored", err)
		}
	})
}

// Two blocks at one height are evidence, even if one comes from catch-up, which the core for fresh blocks does not see. The peer halts
// as soon as it has the blocks below, since these could replace the orderer.
func TestEquivocationBetweenCatchupAndAnnouncement(t *testing.T) {
	runHarness(t, func(d *harness) {
		below := find[*message.GetRange](d.receive("a", &message.Tip{Height: 100}), "a")
		requests := find[*message.GetRange](d.receive("b", &message.Tip{Height: 100}), "b")
		if len(below) != 1 || len(requests) != 1 || requests[0].From != below[0].Upto+1 {
			t.Fatalf("requested %+v from a and %+v from b, want adjacent ranges", below, requests)
		}
		var chain []*block.Block
		tip := d.ledger.Tip()
		txs := d.txs(int(below[0].Upto) + 2)
		for _, tx := range txs[2:] {
			b := d.blockOn(tip, []*block.Tx{tx})
			chain, tip = append(chain, b), b.Tip()
		}
		first, second := d.blockOn(tip, txs[:1]), d.blockOn(tip, txs[1:2])
		send := func(from wire.PeerID, requestID uint32, b *block.Block) {
			raw := b.Bytes()
			d.receive(from, &message.Chunk{RequestID: requestID, Height: b.Height, Size: len(raw), Data: raw})
		}
		send("b", requests[0].RequestID, first)
		d.receive("c", announce(second))
		if err := d.driver.Halted(); err != nil {
			t.Fatalf("halted before the rules were known: %v", err)
		}
		for _, b := range chain {
			send("a", below[0].RequestID, b)
		}
		if err := d.driver.Halted(); err == nil || !strings.Contains(err.Error(), "signed two blocks") {
			t.Errorf("halted by %v, want the two blocks", err)
		}
		d.wantNoCharge()
	})
}

// A second block at a height is announced while the first is being stored.
func TestEquivocationDuringCommit(t *testing.T) {
	for range 10 { // the order is random
		runHarness(t, func(d *harness) {
			txs := d.txs(2)
			first, second := d.block(txs[:1]), d.block(txs[1:])
			d.receiveWhileBusy(func() { d.driver.Receive("a", wire.Blocks, message.Encode(announce(first, 0))) }, "b", second)
			if len(d.halted) != 1 {
				t.Errorf("two signed blocks at height 1 did not halt the peer, whose chain ends at %d", d.ledger.Tip().Height)
			}
		})
	}
}

// A block's ID does not cover the signature, and a repeated announcement is not verified again. The evidence still has the verified
// signature: otherwise neighbours would penalize this peer, and it would refuse its own file at the next start.
func TestEvidenceHasTheVerifiedSignature(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		txs := d.codedTxs(20)
		h := d.block(txs).Header
		list := bytes.Repeat([]byte{7}, h.ListBytes())
		h.ShortHash = coding.New(h.ListGeometry(), list).Root()
		b := block.New(d.orderer.SignHeader(h), txs)
		d.receive("a", announceShards(b, 1))
		again := &message.Announce{Header: b.SignedHeader, IDList: list, HasIDList: true}
		again.Header.Signature[0]++
		sent := find[*message.Evidence](d.receive("a", again), "b")
		if len(sent) != 1 {
			t.Fatalf("the peer sends %d proofs, want 1", len(sent))
		}
		e, err := chain.DecodeEvidence(sent[0].Proof)
		if err == nil {
			err = e.VerifyWith(d.ledger.State().Rules())
		}
		if err != nil {
			t.Error(err)
		}
	})
}
