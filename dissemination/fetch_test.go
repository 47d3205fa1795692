package dissemination

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
)

func TestBlockIsRebuiltFromPoolAndFetch(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(5)
		d.pool.Offer(time.Now(), txs[:2])
		d.clockOffset.Store(int64(time.Hour))
		b := d.block(txs)
		sent := d.receive("a", announce(b, 2))
		relayed := find[*message.Announce](sent, "")
		if len(relayed) != 2 || len(relayed[0].Prefill) != 1 || relayed[0].Hop != 1 {
			t.Fatalf("%d announcements were relayed, want two with hop 1 and the prefilled transaction", len(relayed))
		}
		fetches := find[*message.Fetch](sent, "a")
		if len(fetches) != 1 || !slices.Equal(fetches[0].Indexes, []uint32{3, 4}) {
			t.Fatalf("requested %+v, want indexes 3 and 4", fetches)
		}
		time.Sleep(20 * time.Millisecond) // virtual
		d.receive("a", &message.FetchReply{RequestID: fetches[0].RequestID, Block: b.ID(), Indexes: []uint32{3, 4}, Txs: txs[3:]})
		d.wantNoCharge()
		f := <-d.accepted
		if f.Height != 1 || f.Via != arrival.Push || f.From != "a" || f.Missing != 2 || f.Latency != 20*time.Millisecond {
			t.Errorf("accepted %+v, want height 1 by push from a, 2 fetched, 20 ms", f)
		}
		if tip := d.ledger.Tip(); tip.ID != b.ID() {
			t.Errorf("tip is %+v, want block %s", tip, b.ID())
		}
		if d.pool.Has(txs[0].ID()) && len(d.pool.Select(time.Time{}, 2, 10, 1000, 1000)) > 0 {
			t.Error("committed transactions can still be selected")
		}
		// A later request for the block is answered from the ledger.
		parts := find[*message.FetchReply](d.receive("c", &message.Fetch{RequestID: 9, Block: b.ID(), Indexes: []uint32{1, 4}}), "c")
		if len(parts) != 1 || len(parts[0].Txs) != 2 || parts[0].Txs[1].ID() != txs[4].ID() {
			t.Errorf("the reply is %+v, want transactions 1 and 4", parts)
		}
		parts = find[*message.FetchReply](d.receive("c", &message.Fetch{RequestID: 10, Block: b.ID()}), "c")
		if len(parts) != 1 || !slices.Equal(parts[0].IDs, b.TxIDs()) {
			t.Errorf("the reply is %+v, want the full IDs", parts)
		}
	})
}

// The packet with a transaction was lost, and its retransmission is faster than the answer to the Fetch.
func TestLateTransactionsCompleteABlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		d.pool.Offer(time.Now(), txs[:1])
		b := d.block(txs[:3])
		fetch := find[*message.Fetch](d.receive("a", announce(b)), "a")[0]
		if d.push("b", txs[3], txs[1]); d.ledger.Tip().Height != 0 {
			t.Fatal("the block was appended without its last transaction")
		}
		if d.push("c", txs[2]); d.ledger.Tip().ID != b.ID() {
			t.Errorf("tip is %+v, want block %s before the answer", d.ledger.Tip(), b.ID())
		}
		d.receive("a", &message.FetchReply{RequestID: fetch.RequestID, Block: b.ID(), Indexes: fetch.Indexes, Txs: txs[1:3]})
		d.wantNoCharge()
	})
}

func TestFetchIsUrgentAndRelayedAnnouncementsAreNot(t *testing.T) {
	runHarness(t, func(d *harness) {
		sent := d.receive("a", announce(d.block(d.txs(2))))
		if fetches := len(find[*message.Fetch](sent, "")); fetches != 1 || len(sent) < 3 || d.urgent.Load() != 1 {
			t.Errorf("%d of %d messages were urgent, with %d requests: want only the one request", d.urgent.Load(), len(sent), fetches)
		}
	})
}

// A peer serves transactions of a block that it does not have completely.
func TestIncompleteBodyIsServed(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		d.pool.Offer(time.Now(), txs[:2])
		b := d.block(txs)
		d.receive("a", announce(b))
		parts := find[*message.FetchReply](d.receive("c", &message.Fetch{RequestID: 9, Block: b.ID(), Indexes: []uint32{0, 1}}), "c")
		if len(parts) != 1 || len(parts[0].Txs) != 2 || parts[0].Txs[1].ID() != txs[1].ID() {
			t.Errorf("the reply is %+v, want transactions 0 and 1", parts)
		}
	})
}

func TestWrongFetchReplyIsChargedAndRetried(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		b := d.block(txs)
		f := find[*message.Fetch](d.receive("a", announce(b)), "a")[0]
		d.receive("b", announce(b))
		sent := d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{0, 1}, Txs: []*block.Tx{txs[1], txs[0]}})
		d.wantCharge("does not belong at index 0")
		g := find[*message.Fetch](sent, "b")
		if len(g) != 1 || len(g[0].Indexes) != 3 {
			t.Fatalf("after a wrong reply the driver requested %+v, want all three from b", g)
		}
		// An answer that was not requested is ignored, and nobody is charged for a late one.
		d.receive("c", &message.FetchReply{RequestID: g[0].RequestID, Block: b.ID(), Indexes: []uint32{0, 1, 2}, Txs: txs})
		d.receive("b", &message.FetchReply{RequestID: 999, Block: b.ID(), Indexes: []uint32{0, 1, 2}, Txs: txs})
		d.wantNoCharge()
		if d.ledger.Tip().Height != 0 {
			t.Fatal("a block was accepted from an unrequested reply")
		}
		d.receive("b", &message.FetchReply{RequestID: g[0].RequestID, Block: b.ID(), Indexes: []uint32{0, 1, 2}, Txs: txs})
		if d.ledger.Tip().ID != b.ID() {
			t.Error("the block was not accepted after the right reply")
		}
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

// A single orderer has stored its block before any request for it arrives. The core needs their number to return to shards.
func TestCoreCountsRequestsForStoredBlocks(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txs(1))
		if err := d.driver.Propose(d.t.Context(), b); err != nil {
			t.Fatal(err)
		}
		d.receive("a", &message.Fetch{RequestID: 1, Block: b.ID(), Indexes: []uint32{0}})
		served := make(chan uint64, 1)
		d.driver.post(func(l *loop, _ time.Time) { served <- l.core.Stats().Fresh.Served })
		if got := <-served; got != 1 {
			t.Errorf("the core counts %d answered requests, want 1", got)
		}
	})
}
