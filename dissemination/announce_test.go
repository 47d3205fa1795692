package dissemination

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A faulty orderer can find two blocks with the same short ID, with about 2^32 hashes. A peer never takes the shards of one block for those
// of the other, whose code may be smaller.
func TestBlocksWithTheSameShortID(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		large := d.block(d.codedTxs(400))
		small := d.blockOn(large.Tip(), d.txsOfSize(20, 500))
		twin := announceShards(small, 1)
		twin.Block = message.Describe(&small.Header)
		id := large.ID()
		copy(twin.Block.ID[:8], id[:]) // in place of the search

		d.receive("a", announceShards(large, 1))
		if err := d.driver.handle("a", twin); err != nil {
			t.Fatal(err)
		}
		d.receive("a", announceShards(large, 1))
		checked, err := d.driver.checkRangeBlock(large.Bytes(), 1)
		if err != nil {
			t.Fatal(err)
		}
		d.driver.inLoop(func(l *loop, _ time.Time) { // as if catch-up had fetched it
			l.blocks.addChecked(checked)
			l.core.Recovered(message.Describe(&large.Header))
		})
		if d.settle(); d.ledger.Tip() != large.Tip() {
			t.Fatalf("the ledger is at height %d, want 1", d.ledger.Tip().Height)
		}
		last := message.Run{First: large.BodyGeometry().Leaves() - 1, Count: 1}
		request := &message.GetShards{ShortBlockID: message.ShortID(id), Part: message.PartBody, Leaves: []message.Run{last}}
		if got := find[*message.Shards](d.receive("b", request), "b"); len(got) != 1 {
			t.Errorf("the peer answers with %d messages, want 1", len(got))
		}
	})
}

// While a reader verifies the answer to a Fetch, a faulty orderer has its block rejected, and announces it again without the ID list. The
// late answer is ignored.
func TestFetchReplyForABlockThatNowArrivesAsShards(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		txs := d.codedTxs(20)
		h := d.blockOn(d.block(d.txs(1)).Tip(), txs).Header
		garbage := coding.New(h.BodyGeometry(), []byte{7})
		h.ShardRoot = garbage.Root()
		b := block.New(d.orderer.SignHeader(h), txs)
		withList := announce(b)
		withList.HasIDList = true
		f := find[*message.Fetch](d.receive("a", withList), "a")[0]
		reply := &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: f.Indexes, Txs: txs}
		d.receive("a", reply)
		d.receive("a", &message.Announce{Header: b.SignedHeader, MerkleCap: garbage.MerkleCap()})
		if d.driver.blocks.coded(message.ShortID(b.ID())) == nil {
			t.Fatal("the block does not arrive as shards")
		}
		late := &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: f.Indexes[1:], Txs: txs[1:]}
		d.driver.inLoop(func(l *loop, now time.Time) { l.handleFetchReply(now, "a", late) })
		d.wantNoCharge()
	})
}

// A faulty orderer signs a wrong ID list or a too small body size, and withholds one transaction. The peer does not serve the others, since
// the requester would penalize it for transactions that do not match the list, or that exceed the size.
func TestTransactionsThatContradictTheHeaderAreNotServed(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txsOfSize(3, 40_000)
		for _, isListWrong := range []bool{true, false} {
			valid := d.propose(d.lead(set[3]), txs[:2]...)
			h, list := valid.Header, valid.List()
			if isListWrong {
				list = h.ShortKey().List([]block.ID{txs[2].ID(), txs[1].ID()})
				h.ShortHash = block.ShortListHash(list)
			} else {
				h.BodySize = 2 * block.TxOverhead
			}
			d.push("a", txs[0])
			f := find[*message.Fetch](d.receive("a", &message.Announce{Header: d.orderer.SignHeader(h), IDList: list}), "a")[0]
			d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: h.ID(), IDs: valid.TxIDs()})
			replies := find[*message.FetchReply](d.receive("b", &message.Fetch{RequestID: 1, Block: h.ID(), Indexes: []uint32{0}}), "b")
			if len(replies) != 1 || !replies[0].Refused {
				t.Errorf("wrong list: %v: the answer is no refusal", isListWrong)
			}
		}
	})
}

// Shards wait while their block is encoded again, and a smaller block takes its short ID meanwhile. They are not taken from that block.
func TestWaitingShardsOfABlockThatLosesItsShortID(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		large := d.block(d.codedTxs(400))
		small := d.blockOn(large.Tip(), d.txsOfSize(20, 500))
		d.spread(large)
		id, twin, g := large.ID(), encodedBlock(small), large.BodyGeometry()
		copy(twin.id[:8], id[:]) // in place of the search
		d.driver.inLoop(func(l *loop, now time.Time) {
			m := &message.Shards{ShortBlockID: message.ShortID(id), Part: message.PartBody, Span: coding.Span{First: g.Leaves() - 1, Leaves: 1}, Bytes: g.LeafBytes()}
			l.blocks.coded(m.ShortBlockID).drop(false)
			l.sendShards(now, effect.Send{To: []wire.PeerID{"b"}, Msg: m}, m)
			l.blocks.announce(&small.SignedHeader, twin.id, small.List(), twin) // as Spread does
		})
		if sent := find[*message.Shards](d.settle(), "b"); len(sent) > 0 {
			t.Errorf("the peer sends %d messages with shards", len(sent))
		}
	})
}

// The producer sends no shards of a block that it announces with the ID list, and no peer serves any. A neighbour that is the first to
// announce the block, and without the list, must not leave this peer waiting for shards. Other neighbours' lists replace no shards.
func TestProducersIDListReplacesShards(t *testing.T) {
	runHarnessWith(t, harnessConfig{coding: genesis.ReedSolomon, seed: 1, poolMax: 100}, func(d *harness) {
		producer, txs := p2p.PeerIDFromKey(d.orderer.Public()), d.codedTxs(20)
		d.driver.PeerUp(producer, wire.Hello{})
		d.push("b", txs[1:]...)
		b := d.block(txs)
		d.receive("a", announceShards(b, 0))
		if d.receive("b", announce(b, 0)); d.driver.blocks.coded(message.ShortID(b.ID())) == nil {
			t.Fatal("a neighbour's ID list has replaced the shards")
		}
		if d.receive(producer, announce(b, 0)); d.ledger.Tip() != b.Tip() {
			t.Errorf("the ledger is at height %d, although the pool and the producer's announcement have all transactions", d.ledger.Tip().Height)
		}
		d.wantNoCharge()
	})
}

// Catch-up brings a block that a neighbour has announced as shards, and the block waits for those below it. The producer's ID list must
// not make this peer drop it.
func TestProducersIDListKeepsABlockFromCatchup(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		producer := p2p.PeerIDFromKey(d.orderer.Public())
		d.driver.PeerUp(producer, wire.Hello{})
		below := find[*message.GetRange](d.receive("a", &message.Tip{Height: 100}), "a")[0]
		above := find[*message.GetRange](d.receive("b", &message.Tip{Height: 100}), "b")[0]
		var blocks []*block.Block
		tip := d.ledger.Tip()
		for _, tx := range d.txs(int(below.Upto)) {
			b := d.blockOn(tip, []*block.Tx{tx})
			blocks, tip = append(blocks, b), b.Tip()
		}
		send := func(from wire.PeerID, request *message.GetRange, b *block.Block) {
			raw := b.Bytes()
			d.receive(from, &message.Chunk{RequestID: request.RequestID, Height: b.Height, Size: len(raw), Data: raw})
		}
		last := d.blockOn(tip, d.codedTxs(20))
		d.receive("b", announceShards(last, 1))
		send("b", above, last)
		d.receive(producer, announce(last))
		for _, b := range blocks {
			send("a", below, b)
		}
		if d.ledger.Tip() != last.Tip() {
			t.Errorf("the ledger is at height %d, want %d", d.ledger.Tip().Height, last.Height)
		}
		d.wantNoCharge()
	})
}

// logHook calls a function with each message, in the goroutine that logs it.
type logHook struct {
	slog.Handler
	call func(message string)
}

func (h logHook) Enabled(context.Context, slog.Level) bool { return true }

func (h logHook) Handle(_ context.Context, r slog.Record) error {
	h.call(r.Message)
	return nil
}

// A single orderer signs blocks above the one that adds other orderers. The ledger has the new rules before the core, whose commit queue
// still names such a block without a seal. That block must not be displaced.
func TestQueuedBlockStaysWhileTheRulesChange(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		producer, tip := p2p.PeerIDFromKey(d.orderer.Public()), d.ledger.Tip()
		d.driver.PeerUp(producer, wire.Hello{})
		closing := d.block([]*block.Tx{d.change(tip,
			chain.Step{Action: chain.SetOrdererThreshold, Value: 2}, chain.Step{Action: chain.AddOrderer, Key: sig.NewKey([32]byte{20}).Public()})})
		delete(d.states, closing.ID()) // the next blocks keep the old rules
		next := d.blockOn(closing.Tip(), d.txsOfSize(5, 10_000))
		queued := d.blockOn(next.Tip(), d.codedTxs(20))
		var checked []*chain.Checked
		for _, b := range []*block.Block{next, queued} {
			d.receive("b", announceShards(b, 1))
			c, err := d.driver.checkRangeBlock(b.Bytes(), b.Height)
			if err != nil {
				t.Fatal(err)
			}
			checked = append(checked, c)
		}
		told := make(chan struct{})
		d.driver.inLoop(func(l *loop, _ time.Time) {
			l.blocks.addChecked(checked[1]) // as if catch-up had fetched it
			l.core.Recovered(message.Describe(&queued.Header))
			l.log = slog.New(logHook{slog.DiscardHandler, func(message string) {
				if message == "the network's rules have changed" {
					<-told
				}
			}})
		})
		d.receive("a", announce(closing, 0))
		d.receive(producer, announce(queued))
		d.driver.inLoop(func(l *loop, now time.Time) { // as if a rebuild had checked it just before the change
			l.blocks.addChecked(checked[0])
			l.core.BodyVerified(now, next.ID())
		})
		d.settle()
		close(told)
		if d.settle(); d.ledger.Tip() != closing.Tip() {
			t.Errorf("the ledger is at height %d, want %d", d.ledger.Tip().Height, closing.Height)
		}
	})
}

// A faulty orderer can find a small and a large transaction with the same short ID, with about 2^24 hashes. It prefills the small one, and
// the pool has the large one. If this peer relayed that in its place, neighbours would penalize it for the size of the announcement.
func TestRelayedPrefillKeepsItsSize(t *testing.T) {
	runHarness(t, func(d *harness) {
		b, large := d.block(d.txs(3)), d.txsOfSize(2, d.driver.limits().MaxTxBytes)
		m := &message.Announce{HasIDList: true, PrefillIndexes: []uint32{0, 1, 2}, PrefillSizes: []int{b.Txs[0].Size(), b.Txs[1].Size(), b.Txs[2].Size()}}
		pending := &pendingBlock{txs: []*block.Tx{large[0], b.Txs[1], large[1]}} // in place of the search
		if pending.completeAnnounce(m); !slices.Equal(m.PrefillIndexes, []uint32{1}) || !slices.Equal(m.Prefill, b.Txs[1:2]) {
			t.Errorf("the announcement has the transactions at %v, want only the second one", m.PrefillIndexes)
		}
	})
}

func TestInvalidAnnouncementsAreChargedAndNotRelayed(t *testing.T) {
	other := sig.NewKey([32]byte{9})
	for name, c := range map[string]struct {
		charge string
		make   func(d *harness, b *block.Block) *message.Announce
	}{
		"signature of another block": {"signature", func(d *harness, b *block.Block) *message.Announce {
			m := announce(b)
			m.Header.Signature = d.block(d.txs(1)).Signature
			return m
		}},
		"another producer": {"orderer", func(d *harness, b *block.Block) *message.Announce {
			h := b.Header
			h.Producer = other.Public()
			return announce(block.New(other.SignHeader(h), b.Txs))
		}},
		"another network": {"network", func(d *harness, b *block.Block) *message.Announce {
			h := b.Header
			h.Genesis[0]++
			return announce(block.New(d.orderer.SignHeader(h), b.Txs))
		}},
		"swapped short IDs": {"short IDs", func(d *harness, b *block.Block) *message.Announce {
			m := announce(b)
			for i := range block.ShortSize {
				m.IDList[i], m.IDList[i+block.ShortSize] = m.IDList[i+block.ShortSize], m.IDList[i]
			}
			return m
		}},
		"swapped prefill": {"does not match short ID", func(d *harness, b *block.Block) *message.Announce {
			m := announce(b, 0, 1)
			m.Prefill[0], m.Prefill[1] = m.Prefill[1], m.Prefill[0]
			return m
		}},
		"over the limit": {"malformed", func(d *harness, b *block.Block) *message.Announce {
			h := b.Header
			h.BodySize = 1 << 30
			return announce(block.New(d.orderer.SignHeader(h), b.Txs))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				sent := d.receive("a", c.make(d, d.block(d.txs(3))))
				d.wantCharge(c.charge)
				if len(sent) > 0 {
					t.Errorf("the driver sent %+v, want nothing", sent)
				}
			})
		})
	}
}

func TestForgedPrefillIsCharged(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		forged := txs[1].TxFields.WithSignature(txs[0].Signature)
		b := d.block([]*block.Tx{txs[0], forged}) // the orderer signs it
		sent := d.receive("a", announce(b, 1))
		d.wantCharge("wrong signature")
		if len(sent) > 0 {
			t.Errorf("the driver sent %+v, want nothing", sent)
		}
	})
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

// The ledger has appended a batch of blocks, and the loop does not know it yet. A faulty orderer announces another block at such a height,
// with a forged transaction. The peer neither relays nor serves that transaction.
func TestUnverifiedPrefillIsNotPassedOn(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(2)
		forged := d.orderer.SignTx(block.ID{1}, block.TxFields{Expiry: 100}) // for another network
		sealed, faulty := d.propose(set[0], txs[0]), d.propose(set[3], forged, txs[1])
		checked, err := d.driver.checkRangeBlock(block.AppendSeal(sealed.Bytes(), set.seal(sealed, 0, 1, 2).Seal), sealed.Height)
		if err == nil {
			err = d.ledger.CommitAll([]*chain.Checked{checked}) // as commitBatch does
		}
		if err != nil {
			t.Fatal(err)
		}
		sent := d.receive("a", announce(faulty, 0))
		for _, m := range find[*message.Announce](sent, "") {
			if len(m.Prefill) > 0 {
				t.Error("the peer relays the transaction")
			}
		}
		sent = d.receive("b", &message.Fetch{RequestID: 1, Block: faulty.ID(), Indexes: []uint32{0}})
		if slices.ContainsFunc(find[*message.FetchReply](sent, "b"), func(m *message.FetchReply) bool { return len(m.Txs) > 0 }) {
			t.Error("the peer serves the transaction")
		}
	})
}

// What a neighbour has sent directly is in all pools by now. What came by GossipSub may still be on its way, and what a program
// has offered may be in no other pool.
func TestBlockBringsTransactionsThatWereNotBroadcast(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.inLoop(func(l *loop, _ time.Time) { l.isOrderer = true })
		list := d.txs(3)
		d.pool.Offer(time.Now(), list[2:])
		d.receive("a", &message.Txs{Txs: list[:1], Pushed: true})
		d.driver.Validate(d.t.Context(), "b", message.Encode(&message.Txs{Txs: list[:2], Pushed: true}))
		time.Sleep(50 * time.Millisecond) // virtual
		if err := d.driver.Propose(d.t.Context(), d.block(list)); err != nil {
			t.Fatal(err)
		}
		sent := find[*message.Announce](d.settle(), "c")
		if len(sent) != 1 || !slices.Equal(sent[0].PrefillIndexes, []uint32{1, 2}) {
			t.Errorf("the announcements are %+v, want one with the second and third transactions", sent)
		}
	})
}
