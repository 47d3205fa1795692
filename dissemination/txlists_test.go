package dissemination

import (
	"math"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// runRecentSnapshot runs a test with a peer that keeps one block, and has begun at the snapshot at height 38 of runNewcomer's chain. It has no
// neighbours, and its pool has the transaction of block 36 from before the snapshot.
func runRecentSnapshot(t *testing.T, test func(d *harness, source *ledger.Ledger)) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.ledger.SetKeep(ledger.Keep{Blocks: 1})
		b, _ := source.Block(36)
		d.pool.Committed(time.Now(), 35, nil)
		d.pool.Offer(time.Now(), b.Txs)
		pruned := d.from(source, 38)
		defer pruned.Close()
		d.serve(d.meet("pruned", pruned), pruned)
		d.serve(nil, pruned)
		d.driver.PeerDown("pruned")
		if d.ledger.Tip() != source.Tip() || d.ledger.KnowsUnexpired() || !d.pool.Has(b.Txs[0].ID()) {
			t.Fatalf("the ledger has the blocks from %d to %d", d.ledger.Base(), d.ledger.Tip().Height)
		}
		test(d, source)
		if err := d.driver.MissingTxIDs(); err != nil || d.driver.MissingBlock() != 0 || d.ledger.Base() != 39 {
			t.Errorf("the ledger begins at height %d, and misses block %d: %v", d.ledger.Base(), d.driver.MissingBlock(), err)
		}
		if committed, err := d.ledger.Committed(b.Txs[0]); !committed || d.pool.Has(b.Txs[0].ID()) {
			t.Errorf("the transaction of block 36 is in the pool, or not in the ledger: %v", err)
		}
	})
}

// meetPruned connects a neighbour that sends transaction IDs, after its ledger has deleted all blocks but the last one.
func (d *harness) meetPruned(p wire.PeerID, l *ledger.Ledger) []sentMessage {
	if err := l.PruneTo(ledger.Keep{Blocks: 1}, time.Now(), math.MaxUint64); err != nil {
		d.t.Fatal(err)
	}
	d.driver.PeerUp(p, wire.Hello{Tip: l.Tip().Height, Base: l.Base(), VersionHigh: p2p.VersionTxIDs})
	return d.settle()
}

func TestTxIDsComeFromAPrunedNeighbour(t *testing.T) {
	runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meetPruned("a", source), source)
		d.wantNoCharge()
	})
}

// A peer reports that nobody has the IDs. A neighbour of an earlier release is asked only for blocks, which the peer does not keep.
func TestTxIDsComeFromBlocksOfAnEarlierRelease(t *testing.T) {
	runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
		time.Sleep(time.Minute)
		if err := d.driver.MissingTxIDs(); err == nil || !strings.Contains(err.Error(), "31 to 37, and no neighbour has them") || d.driver.MissingBlock() != 37 {
			t.Errorf("the peer misses block %d, and reports %v", d.driver.MissingBlock(), err)
		}
		sent := d.meet("old", source)
		if m := find[*message.GetRange](sent, "old"); len(m) != 1 || m[0].TxIDs {
			t.Fatalf("requested %+v", m)
		}
		d.serve(sent, source)
	})
}

// IDs that are not those of the chain never reach the ledger, and the next neighbour is asked.
func TestForgedTxIDs(t *testing.T) {
	for name, isWhole := range map[string]bool{"another ID": false, "another ID with a header that commits to it": true} {
		t.Run(name, func(t *testing.T) {
			runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
				m := find[*message.GetRange](d.meetPruned("malicious", source), "malicious")[0]
				d.meetPruned("honest", source)
				lists := serverOf(source).readTxLists(m, 40)
				h, _ := source.Header(36)
				forged := block.ID{7}
				if isWhole {
					h.TxRoot = block.TxRoot([]block.ID{forged})
				}
				lists[36-m.From] = append(h.Bytes(), forged[:]...)
				sent := d.answer("malicious", m, source, lists)
				if !isWhole {
					d.wantCharge("not those that the header commits to")
				}
				if len(find[*message.GetRange](sent, "honest")) != 1 || d.ledger.KnowsUnexpired() {
					t.Fatalf("then sent %+v", sent)
				}
				d.serve(sent, source)
				if has, err := d.ledger.HasTx(forged); has || err != nil {
					t.Errorf("the ledger has the forged ID: %v", err)
				}
			})
		})
	}
}

// One member's claim of a long chain does not keep a peer from fetching the IDs, even if the member renews the claim all the time.
func TestTxIDsAreFetchedInSpiteOfAClaim(t *testing.T) {
	runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
		d.driver.PeerUp("malicious", wire.Hello{Tip: 1e6, Base: 41})
		sent := d.meetPruned("honest", source)
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("honest") })
		for range 60 {
			var next []sentMessage
			for _, m := range find[*message.GetRange](sent, "honest") {
				next = append(next, d.answer("honest", m, source, serverOf(source).readTxLists(m, 40))...)
			}
			for _, m := range find[*message.GetRange](sent, "malicious") {
				empty := &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 1e6, Base: m.From + 1} // which is no failure
				next = append(next, d.receive("malicious", empty)...)
			}
			time.Sleep(time.Second)
			sent = append(next, d.settle()...)
		}
	})
}

// The lists of an answer stay in memory until their lane has drained, so they are few.
func TestLargeAnswerWithTxIDsIsSmall(t *testing.T) {
	runHarness(t, func(d *harness) {
		for nonce := range uint64(2) {
			txs := make([]*block.Tx, 8500)
			for i := range txs {
				txs[i] = d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: nonce<<32 | uint64(i), Expiry: 100})
			}
			if err := d.ledger.Append(d.block(txs)); err != nil {
				t.Fatal(err)
			}
		}
		got := blockBytes(d.receive("b", &message.GetRange{RequestID: 1, From: 1, Upto: 2, MaxBytes: 2 << 20, TxIDs: true}))
		if got < 8500*len(block.ID{}) || got > 2*maxQueuedAnswers {
			t.Errorf("the answer has %d bytes, want one list, and at most %d bytes", got, 2*maxQueuedAnswers)
		}
	})
}
