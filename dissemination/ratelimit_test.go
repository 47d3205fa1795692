package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A neighbour that floods a lane is delayed, so that its messages cost no more than its share. It is not charged, and
// others are not delayed.
func TestLargeFloodsAreRateLimited(t *testing.T) {
	b := func(d *harness) *block.Block { return d.block(d.txs(2)) }
	for name, one := range map[string]struct {
		make  func(d *harness, b *block.Block) message.Message
		times int
		least time.Duration
	}{
		"announcements": {func(_ *harness, b *block.Block) message.Message { return announce(b) }, 10_000, 5 * time.Second},
		"pulls":         {func(*harness, *block.Block) message.Message { return &message.Pull{Upto: 1} }, 10_000, 100 * time.Second},
		"tips":          {func(*harness, *block.Block) message.Message { return &message.Tip{Height: 1} }, 10_000, 5 * time.Second},
		"fetches":       {func(_ *harness, b *block.Block) message.Message { return &message.Fetch{RequestID: 1, Block: b.ID()} }, 10_000, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				m := one.make(d, b(d))
				raw := message.Encode(m)
				begun := time.Now()
				for i := range one.times {
					d.driver.Receive("a", m.Lane(), raw)
					if i%100 == 0 {
						d.settle() // empties the channel of sent messages
					}
				}
				if took := time.Since(begun); took < one.least {
					t.Errorf("%d messages took %v, want at least %v", one.times, took, one.least)
				}
				begun = time.Now()
				d.driver.Receive("b", m.Lane(), raw)
				if took := time.Since(begun); took > 0 {
					t.Errorf("another peer's message was delayed by %v", took)
				}
				d.wantNoCharge()
				d.settle()
			})
		})
	}
}

// A neighbour whose gossip is ignored is charged if it goes on for long, since GossipSub remembers each message.
func TestPersistentStaleGossipIsCharged(t *testing.T) {
	runHarness(t, func(d *harness) {
		old := message.Encode(&message.Txs{Txs: d.txs(1)})
		d.driver.Validate(t.Context(), "a", old)
		for i := 0; len(d.charges) == 0; i++ {
			if i == 100_000 {
				t.Fatal("100,000 messages without anything new were not charged")
			}
			d.driver.Validate(t.Context(), "a", old)
			if i == 10_000 {
				d.wantNoCharge()
			}
		}
		d.wantCharge("nothing new")
		d.settle()
	})
}

// A request for much data costs more of its lane's time than one for little.
func TestLaneCostGrowsWithAnswer(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.txsOfSize(20, 10_000))
		code := b.Code().Body
		ask := func(leaves int) time.Duration {
			time.Sleep(time.Second) // virtual; until the earlier requests are paid for
			d.receive("b", &message.GetShards{ShortBlockID: message.ShortID(b.ID()), Part: message.PartBody, Leaves: []message.Run{{Count: leaves}}})
			return d.driver.laneLimits[wire.Bodies].spend("b", 0)
		}
		d.receive("a", announceShards(b, 0))
		if cost := ask(code.DataLeaves()); cost > 2*time.Millisecond {
			t.Errorf("a request for leaves that the peer lacks costs %v", cost)
		}
		for _, held := range []int{code.DataLeaves() / 2, code.DataLeaves()} {
			d.deliverData("a", b, code, held)
			least := time.Duration(held) * 100 * time.Millisecond / (4 << 10) // 100 ms for 4 MiB
			if one, all := ask(1), ask(code.DataLeaves()); all-one < least || one > 2*time.Millisecond {
				t.Errorf("a request for one leaf costs %v, and for %d leaves %v", one, held, all)
			}
		}
	})
}

// A few messages per second are not delayed.
func TestNormalRatesAreNotLimited(t *testing.T) {
	runHarness(t, func(d *harness) {
		for i := range 100 {
			begun := time.Now()
			d.driver.Receive("a", wire.Blocks, message.Encode(&message.Tip{Height: uint64(i)}))
			d.driver.Receive("a", wire.Blocks, message.Encode(&message.Pull{Upto: 1}))
			if took := time.Since(begun); took > 0 {
				t.Fatalf("round %d was delayed by %v", i, took)
			}
			time.Sleep(100 * time.Millisecond)
		}
		d.settle()
	})
}

// Unrequested answers are ignored, and charged once they exceed what late answers can amount to.
func TestUnrequestedAnswersAreCharged(t *testing.T) {
	for name, makeAnswer := range map[string]func(d *harness, b *block.Block) message.Message{
		"transactions of a block": func(d *harness, b *block.Block) message.Message {
			return &message.FetchReply{RequestID: 7, Block: b.ID(), Indexes: []uint32{0, 1}, Txs: b.Txs}
		},
		"ID lists": func(d *harness, b *block.Block) message.Message {
			return &message.FetchReply{RequestID: 7, Block: b.ID(), IDs: b.TxIDs()}
		},
		"refusals": func(d *harness, b *block.Block) message.Message { return message.Refusal(7, b.ID()) },
		"chunks": func(d *harness, b *block.Block) message.Message {
			return &message.Chunk{RequestID: 7, Height: 1, Size: len(b.Bytes()), Data: b.Bytes()}
		},
		"ends of ranges": func(*harness, *block.Block) message.Message { return &message.Chunk{RequestID: 7, Last: true} },
		"transactions":   func(_ *harness, b *block.Block) message.Message { return &message.Txs{Txs: b.Txs} },
	} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				m := makeAnswer(d, d.block(d.txs(2)))
				raw := message.Encode(m)
				for range 10 {
					d.driver.Receive("a", m.Lane(), raw)
				}
				d.wantNoCharge()
				for i := 0; i < 5000 && len(d.charges) == 0; i++ {
					d.driver.Receive("a", m.Lane(), raw)
				}
				d.wantCharge("unasked")
			})
		})
	}
}

// Late answers are not charged, even if they arrive completely after the request has timed out.
func TestLateAnswersAreNotCharged(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txs(15))
		for round := range 20 {
			f := find[*message.Fetch](d.receive("a", announce(b)), "a")
			time.Sleep(time.Minute) // the next request times out too
			f = append(f, find[*message.Fetch](d.settle(), "a")...)
			for _, f := range f {
				for i, at := range f.Indexes {
					d.receive("a", &message.FetchReply{RequestID: f.RequestID - 1, Block: b.ID(), Indexes: f.Indexes[i : i+1], Txs: b.Txs[at : at+1]})
				}
			}
			if round == 0 && len(f) == 0 {
				t.Fatal("nothing was requested")
			}
		}
		d.wantNoCharge()
	})
}

// A header that the ledger has is accepted without verifying its signature, even if the driver has forgotten the block.
func TestCommittedHeaderIsNotVerifiedAgain(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txs(2))
		d.receive("a", announce(b, 0, 1))
		if d.ledger.Tip().Height != 1 {
			t.Fatal("the block is not in the ledger")
		}
		d.driver.blocks.forget(b.ID())
		m := announce(b)
		m.Header.Signature[0] ^= 1 // not verified
		d.receive("a", m)
		d.wantNoCharge()
		m.Header.TimeNano++ // a different block
		m.Block = message.Describe(&m.Header.Header)
		d.receive("a", m)
		d.wantCharge("signature")
	})
}

// Exactly those peers become preferred that announce a valid block or deliver new transactions.
func TestDeliveringPeersArePreferred(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		b := d.block(txs[:2])
		d.receive("a", announce(b, 0, 1))
		d.receive("b", &message.Tip{Height: 7})
		batch := message.Encode(&message.Txs{Txs: txs[2:]})
		d.driver.Validate(t.Context(), "c", batch)
		d.driver.Validate(t.Context(), "b", batch)
		d.settle()
		if len(d.preferred) != 2 || !d.preferred["a"] || !d.preferred["c"] {
			t.Errorf("preferred are %v, want a and c", d.preferred)
		}
	})
}

// Gossip from a neighbour that repeats known transactions is ignored until its share of a lane's time covers what it
// has sent. Other neighbours are not affected.
func TestStaleGossipIsIgnored(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		d.pool.Offer(time.Now(), txs[:1])
		known, fresh := message.Encode(&message.Txs{Txs: txs[:1]}), message.Encode(&message.Txs{Txs: txs[1:2]})
		for range 3 * int(laneBurst/staleGossipCost) {
			if v := d.driver.Validate(d.t.Context(), "a", known); v != p2p.VerdictIgnore {
				t.Fatalf("the verdict on a known transaction is %v, want ignore", v)
			}
		}
		if d.driver.Validate(d.t.Context(), "a", fresh); d.pool.Has(txs[1].ID()) {
			t.Error("gossip was accepted from a peer that is to be ignored")
		}
		if v := d.driver.Validate(d.t.Context(), "b", fresh); v != p2p.VerdictAccept {
			t.Errorf("the verdict on another peer's gossip is %v, want accept", v)
		}
		time.Sleep(time.Second) // virtual
		if v := d.driver.Validate(d.t.Context(), "a", message.Encode(&message.Txs{Txs: txs[2:]})); v != p2p.VerdictAccept {
			t.Errorf("the verdict after a pause is %v, want accept", v)
		}
		d.wantNoCharge()
	})
}

// A peer that is far behind does not accept fresh blocks. Neighbours that relay their shards to it, as to all others,
// are not charged, since they cannot know.
func TestLargeFarBehindPeerChargesNobodyForFreshShards(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		tip := block.Tip{Height: 1000, ID: block.ID{9}, TimeNano: 1}
		txs := d.txsOfSize(200, 3000)
		for sent := 0; sent < 5*d.genesis.BlockLimits().MaxBodyBytes; {
			b := d.blockOn(tip, txs)
			tip = b.Tip()
			c := b.Code().Body
			d.receive("c", announceShards(b, c.DataLeaves()+4))
			for leaf := 0; leaf+8 <= c.DataLeaves(); leaf += 8 {
				m := shardsOf(b.ID(), c, message.PartBody, leaf, 8)
				d.receive("a", m)
				sent += len(m.Data)
			}
		}
		d.wantNoCharge()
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
