package dissemination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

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

// If the orderer forges short IDs, a wrong transaction may match one. A list of full IDs corrects that, even if it was
// not requested.
func TestFullIDListCorrectsForgedShortIDs(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		d.pool.Offer(time.Now(), txs[3:])
		h := d.block(txs[:3]).Header
		h.ShortHash = block.ShortListHash(h.ShortKey().List([]block.ID{txs[3].ID(), txs[1].ID(), txs[2].ID()}))
		b := block.New(d.orderer.SignHeader(h), txs[:3])
		m := announce(b)
		m.IDList = h.ShortKey().List([]block.ID{txs[3].ID(), txs[1].ID(), txs[2].ID()})
		f := find[*message.Fetch](d.receive("a", m), "a")[0]
		retry := find[*message.Fetch](d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), IDs: b.TxIDs()}), "a")
		if len(retry) != 1 || !slices.Equal(retry[0].Indexes, []uint32{0, 1, 2}) {
			t.Fatalf("after the full IDs the driver requested %+v, want all three indexes", retry)
		}
		d.receive("a", &message.FetchReply{RequestID: retry[0].RequestID, Block: b.ID(), Indexes: []uint32{0, 1, 2}, Txs: txs[:3]})
		select {
		case err := <-d.halted:
			if !strings.Contains(err.Error(), "short-ID list") {
				t.Errorf("halted with %q, want the short-ID list in it", err)
			}
		default:
			t.Error("a block with forged short IDs did not halt the peer")
		}
	})
}

// A peer that relays a transaction whose short ID collides is not charged, since it cannot know. Here the orderer has
// forged the collision.
func TestShortIDCollisionIsNotCharged(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		shorts := []block.ID{txs[3].ID(), txs[1].ID(), txs[2].ID()}
		h := d.block(txs[:3]).Header
		h.ShortHash = block.ShortListHash(h.ShortKey().List(shorts))
		b := block.New(d.orderer.SignHeader(h), txs[:3])
		m := announce(b)
		m.IDList = h.ShortKey().List(shorts)
		f := find[*message.Fetch](d.receive("a", m), "a")[0]
		f = find[*message.Fetch](d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), IDs: b.TxIDs()}), "a")[0]
		d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{0}, Txs: txs[3:]})
		d.wantNoCharge()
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

// Goroutines that wait for room in the loop's queue continue after the loop's end. Otherwise Run would wait for the
// committer for ever, and the host for its readers.
func TestPostAfterLoopEnded(t *testing.T) {
	runHarness(t, func(d *harness) {
		idle := New(Config{Self: "other", Ledger: d.ledger, Pool: d.pool, Host: d})
		ctx, cancel := context.WithCancel(d.t.Context())
		cancel()
		if err := idle.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Fatalf("the loop ended with %v", err)
		}
		for range 2 * maxQueuedEvents {
			idle.PeerDown("a")
		}
	})
}

// A request of a few bytes has an answer of tens of thousands, and takes a scan of the whole pool.
func TestInventoriesAreRateLimited(t *testing.T) {
	runHarness(t, func(d *harness) {
		start := time.Now()
		for range 10 {
			d.receive("a", &message.Inventory{High: ^uint64(0)})
		}
		if took := time.Since(start); took != 9*poolInterval {
			t.Errorf("ten requests took %v, want nine intervals of %v", took, poolInterval)
		}
		d.receive("b", &message.Inventory{High: ^uint64(0)})
		if took := time.Since(start); took != 9*poolInterval {
			t.Error("another peer's request was delayed")
		}
	})
}

// Metrics can be gathered before the driver runs, and if it never does.
func TestMetricsBeforeTheLoopRuns(t *testing.T) {
	runHarness(t, func(d *harness) {
		registry := prometheus.NewRegistry()
		New(Config{Self: "other", Ledger: d.ledger, Pool: d.pool, Host: d, Registerer: registry})
		if _, err := registry.Gather(); err != nil {
			t.Error(err)
		}
	})
}

// Bytes of transactions that arrive twice are counted: prefilled although the pool has them, in a reply although gossip
// was faster, or in a reply to a request that has timed out.
func TestDuplicateBytesAreCounted(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		d.pool.Offer(time.Now(), txs[:1])
		b := d.block(txs)
		f := find[*message.Fetch](d.receive("a", announce(b, 0)), "a")[0]
		d.pool.Offer(time.Now(), txs[1:2])
		d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{1, 2}, Txs: txs[1:3]})
		d.receive("b", announce(b, 2))
		d.receive("b", &message.FetchReply{RequestID: 99, Block: b.ID(), Indexes: []uint32{1}, Txs: txs[1:2]})
		d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{3}, Txs: txs[3:]})
		fact := <-d.accepted
		if want := 4 * txs[0].Size(); fact.DuplicateBytes != want || fact.Bytes != want || fact.Duplicates() != 1 {
			t.Errorf("%d duplicate bytes for a block of %d, %.2f bodies: want %d, one body", fact.DuplicateBytes, fact.Bytes, fact.Duplicates(), want)
		}
	})
}

// Messages between orderers are passed on unchanged. Their recipient decides which are invalid.
func TestOrderingMessages(t *testing.T) {
	runHarness(t, func(d *harness) {
		if !d.driver.SendOrdering("b", []byte("vote")) {
			t.Error("the message to b was not queued")
		}
		if received := find[*message.Ordering](d.settle(), "b"); len(received) != 1 || string(received[0].Data) != "vote" {
			t.Errorf("b gets %+v, want the vote", received)
		}
		d.receive("a", &message.Ordering{Data: []byte("vote")}) // this peer is no orderer
		if len(d.charges) != 0 {
			t.Errorf("charged: %s", <-d.charges)
		}
		d.driver.cfg.OnOrdering = func(from wire.PeerID, msg []byte) error {
			return fmt.Errorf("%s is no orderer, and sends %s", from, msg)
		}
		d.receive("a", &message.Ordering{Data: []byte("vote")})
		if len(d.charges) != 1 {
			t.Error("a peer that is no orderer was not charged")
		}
	})
}
