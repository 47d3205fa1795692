package dissemination

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// blockLoop posts an event that blocks the loop until release is called. blocked waits until the loop has reached it.
func (d *harness) blockLoop() (blocked, release func()) {
	in, out := make(chan bool), make(chan bool)
	d.driver.post(func(l *loop, _ time.Time) { close(in); <-out })
	return func() { <-in }, func() { close(out) }
}

// receiveWhileBusy blocks the loop while it calls receive, which completes a block, and then lets a peer announce a block.
// The loop handles that announcement after the ledger has stored the first block, and before it learns of that.
func (d *harness) receiveWhileBusy(receive func(), from wire.PeerID, announced *block.Block) {
	blocked, release := d.blockLoop()
	blocked()
	receive()
	blockedAgain, releaseAgain := d.blockLoop()
	d.driver.Receive(from, wire.Blocks, message.Encode(announce(announced)))
	release()
	blockedAgain()
	synctest.Wait() // the committer stores the block, if the loop has passed it on
	releaseAgain()
	d.settle()
}

// The loop handles an announcement of a block that catch-up has just delivered, which the ledger has stored without the
// loop's knowledge.
func TestAnnouncementOfJustCommittedBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(15)
		d.receive("a", &message.Tip{Height: 100})
		tip := d.ledger.Tip()
		for i := range txs { // the order is random: select chooses among ready channels
			b := d.blockOn(tip, txs[i:i+1])
			tip = b.Tip()
			raw := b.Bytes()
			d.receiveWhileBusy(func() {
				d.driver.Receive("a", wire.Catchup, message.Encode(&message.Chunk{RequestID: 1, Height: b.Height, Size: len(raw), Data: raw}))
			}, "c", b)
		}
		if h := d.ledger.Tip().Height; h != 15 {
			t.Errorf("the chain ends at height %d, want 15", h)
		}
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

// If the orderer forges short IDs, a prefilled transaction may turn out to be wrong once the full IDs are known. It is
// not relayed with the announcement.
func TestRelayedAnnouncementOmitsWrongPrefill(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		h := d.block(txs[:3]).Header
		shorts := h.ShortKey().List([]block.ID{txs[3].ID(), txs[1].ID(), txs[2].ID()})
		h.ShortHash = block.ShortListHash(shorts)
		b := block.New(d.orderer.SignHeader(h), txs[:3])
		m := announce(b)
		m.IDList, m.Pulled, m.PrefillIndexes, m.Prefill = shorts, true, []uint32{0}, txs[3:]
		f := find[*message.Fetch](d.receive("a", m), "a")[0]
		d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), IDs: b.TxIDs()})
		m.Pulled, m.PrefillIndexes, m.Prefill = false, nil, nil
		relayed := find[*message.Announce](d.receive("a", m), "b")
		if len(relayed) != 1 || len(relayed[0].Prefill) != 0 {
			t.Errorf("relayed %+v, want the announcement without transactions", relayed)
		}
	})
}

// The chain rejects a block while its child is already complete. The peer halts, and continues to run.
func TestInvalidBlockWithPendingChild(t *testing.T) {
	for range 30 { // the order is random
		runHarness(t, func(d *harness) {
			txs := d.txs(4)
			d.receive("a", announce(d.block(txs[:1]), 0))
			bad := d.block(txs[:2]) // it repeats the first block's transaction
			d.receive("a", announce(d.blockOn(bad.Tip(), txs[2:]), 0, 1))
			blocked, release := d.blockLoop()
			blocked()
			d.driver.Receive("a", wire.Blocks, message.Encode(announce(bad, 0, 1)))
			for range 4 {
				d.driver.post(func(*loop, time.Time) { time.Sleep(time.Millisecond) }) // gives the committer time to overtake the loop
			}
			release()
			time.Sleep(time.Second)
			if len(d.ended) != 0 || len(d.halted) != 1 {
				t.Fatalf("%d drivers ended and %d halted, want the driver to run on, halted", len(d.ended), len(d.halted))
			}
		})
		if t.Failed() {
			return
		}
	}
}

// An answer to GetRange with valid blocks in the wrong order is refused, and another peer is asked.
func TestRangeOutOfOrder(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		second := d.blockOn(d.block(txs[:1]).Tip(), txs[1:])
		f := find[*message.GetRange](d.receive("a", &message.Tip{Height: 100}), "a")[0]
		raw := second.Bytes()
		d.receive("a", &message.Chunk{RequestID: f.RequestID, Height: 2, Size: len(raw), Data: raw})
		requests := find[*message.GetRange](d.receive("b", &message.Tip{Height: 100}), "b")
		if len(d.charges) != 1 || len(requests) != 1 || requests[0].From != 1 {
			t.Errorf("%d charges, and %+v requested from b: want one charge, and a request from height 1 on", len(d.charges), requests)
		}
	})
}

// However often a block is requested, only the last request to each peer is remembered.
func TestOneRequestPerPeerIsRemembered(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txs(2))
		sent := d.receive("a", announce(b))
		requested := 0
		for range 4 * 600 { // ten minutes
			for _, f := range find[*message.Fetch](sent, "a") {
				requested++
				d.receive("a", message.Refusal(f.RequestID, b.ID()))
			}
			time.Sleep(250 * time.Millisecond)
			sent = d.settle()
		}
		if n := len(d.driver.blocks.get(b.ID()).requests); n > 1 || requested < 100 {
			t.Errorf("%d requests to one peer, of which %d are remembered, want one", requested, n)
		}
	})
}

// Requests that need the disk are rate-limited. For a peer that has not read its earlier answers, nothing is read.
func TestDiskReadsAreRateLimited(t *testing.T) {
	runHarness(t, func(d *harness) {
		l, err := ledger.Open(ledger.Config{Genesis: d.genesis})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		var first *block.Block
		for n := range uint64(3) { // more than the ledger keeps in memory
			var txs []*block.Tx
			for i := range uint64(80) {
				txs = append(txs, block.TxFields{Nonce: 80*n + i, Expiry: 100, Payload: make([]byte, 50_000)}.WithSignature(block.Signature{}))
			}
			b := d.blockOn(l.Tip(), txs)
			if first == nil {
				first = b
			}
			if err := l.Append(b); err != nil {
				t.Fatal(err)
			}
		}
		idle := New(Config{Self: "self", Ledger: l, Pool: d.pool, Host: d})
		d.driver = idle
		requests := map[string]message.Message{
			"range": &message.GetRange{RequestID: 1, From: 1, Upto: 1, MaxBytes: 1 << 20},
			"body":  &message.Fetch{RequestID: 1, Block: first.ID(), Indexes: []uint32{3}},
		}
		for name, interval := range map[string]time.Duration{"range": rangeInterval, "body": diskReadInterval} {
			start := time.Now()
			for range 5 {
				idle.Receive("a", requests[name].Lane(), message.Encode(requests[name]))
				if first := <-d.sent; blockBytes(append(d.settle(), first)) == 0 {
					t.Errorf("%s: the answer is empty", name)
				}
			}
			if took := time.Since(start); took != 4*interval {
				t.Errorf("%s: five answers took %v, want four intervals of %v", name, took, interval)
			}
		}
		d.queuedBytes.Store(maxQueuedAnswers + 1)
		for name, m := range requests {
			var sent []sentMessage
			for i := 0; len(sent) == 0 && i <= maxWaitingRequests/requestBytes; i++ {
				idle.Receive("b", m.Lane(), message.Encode(m))
				for sent = d.settle(); len(idle.events) > 0; {
					<-idle.events
				}
			}
			if len(sent) != 1 || blockBytes(sent) != 0 {
				t.Errorf("%s: a peer with a full send queue gets %+v, want a refusal", name, sent)
			}
		}
		close(idle.done)
	})
}

// blockBytes returns how many bytes of blocks the messages contain.
func blockBytes(sent []sentMessage) (bytes int) {
	for _, m := range find[*message.FetchReply](sent, "") {
		bytes += sizeOf(m.Txs)
	}
	for _, m := range find[*message.Chunk](sent, "") {
		bytes += len(m.Data)
	}
	return bytes
}

// A batch with a transaction that cannot be in a block for a long time is not relayed, even if it also has a new one.
func TestBatchWithIneligibleTxIsNotRelayed(t *testing.T) {
	runHarness(t, func(d *harness) {
		k := sig.NewKey([32]byte{2})
		junk := block.TxFields{Expiry: 1 << 40, Payload: make([]byte, 1000)}.WithSignature(block.Signature{})
		for i, c := range []struct {
			others []*block.Tx
			want   p2p.Verdict
		}{{nil, p2p.VerdictAccept}, {[]*block.Tx{junk}, p2p.VerdictIgnore}} {
			good := k.SignTx(d.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 100, Payload: []byte("x")})
			got := d.driver.Validate(context.Background(), "a", message.Encode(&message.Txs{Txs: append(c.others, good)}))
			if got != c.want || !d.pool.Has(good.ID()) {
				t.Errorf("with %d ineligible transactions the verdict is %v, want %v; the new one is in the pool: %v", len(c.others), got, c.want, d.pool.Has(good.ID()))
			}
		}
	})
}

// The node stops while the committer has a block.
func TestBlocksAreReportedBeforeTheDriverEnds(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txs(1))
		blocked, release := d.blockLoop()
		blocked()
		d.driver.Receive("a", wire.Blocks, message.Encode(announce(b, 0)))
		d.driver.post(func(l *loop, _ time.Time) {
			for range 100 { // the report has to wait behind them
				l.tryPost(func(*loop, time.Time) {})
			}
			if len(l.commitQueue) > 0 {
				l.committer.batches <- l.commitQueue
				l.commitQueue = nil
			}
			d.stop()
		})
		release()
		if d.settle(); d.ledger.Tip() != b.Tip() || len(d.accepted) != 1 {
			t.Errorf("%d blocks are stored and %d reported, want 1", d.ledger.Tip().Height, len(d.accepted))
		}
	})
}
