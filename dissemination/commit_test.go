package dissemination

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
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

// After a crash the orderer may propose a block that other peers have already returned.
func TestProposeOfCommittedBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		tip, txs := d.ledger.Tip(), d.txs(2)
		b, other := d.blockOn(tip, txs[:1]), d.blockOn(tip, txs[1:])
		d.receive("a", announce(b, 0))
		if d.ledger.Tip().ID != b.ID() {
			t.Fatal("the neighbour's block was not accepted")
		}
		if err := d.driver.Propose(d.t.Context(), b); err != nil {
			t.Errorf("proposing the same block: %v", err)
		}
		if err := d.driver.Propose(d.t.Context(), other); err == nil {
			t.Error("proposing another block at the same height succeeded")
		}
	})
}

// An orderer that has lost its ledger proposes its locked block as soon as the ledger has the parent. If that is a closing block, the loop
// may get the proposal before the new rules, with which it discards all blocks above the tip.
func TestProposalOutlastsAChangeOfTheRules(t *testing.T) {
	var beforeNewRules func()
	logger := slog.New(logHook{slog.DiscardHandler, func(message string) {
		if message == "the network's rules have changed" {
			beforeNewRules()
		}
	}})
	runHarnessWith(t, harnessConfig{seed: 1, logger: logger}, func(d *harness) {
		ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
		defer cancel()

		closing, _ := d.replaceOrderer(d.ledger.Tip())
		next := d.blockOn(closing.Tip(), d.txs(1))
		proposed := make(chan error)
		beforeNewRules = func() {
			go func() { proposed <- d.driver.Propose(ctx, next) }()
			time.Sleep(time.Millisecond) // virtual; until the loop has the proposal
		}
		d.receive("a", announce(closing, 0))

		if err := <-proposed; err != nil || d.ledger.Tip() != next.Tip() {
			d.t.Errorf("the chain ends at height %d, want 2; Propose returned %v", d.ledger.Tip().Height, err)
		}
	})
}
