package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A client submits a transaction while the only orderer restarts. Afterwards one member without any special key tries to keep the
// orderer's requests for missing transactions to itself: it offers a hash, answers just in time with a transaction of its own, and offers the next hash.
func TestMemberKeepsNoTransactionFromTheOrderer(t *testing.T) {
	for _, isAttacked := range []bool{false, true} {
		runCluster(t, 0, func(c *cluster) {
			a, b, faulty := c.add("a"), c.add("b"), c.addFaulty("faulty")
			c.connect(a, b)
			tx := c.tx(0, 0, 100)
			if v := a.submit(tx); v.Status != mempool.Accepted {
				t.Fatal(v)
			}
			time.Sleep(5 * time.Second) // virtual
			started, committed := time.Now(), make(chan time.Duration, 1)
			orderer := c.addOrderer(100, func(b *block.Block) {
				if slices.ContainsFunc(b.Txs, func(x *block.Tx) bool { return x.ID() == tx.ID() }) {
					committed <- time.Since(started)
				}
			})
			c.connect(orderer, faulty)
			offer, nonce := &message.Inventory{High: math.MaxUint64, Hashes: []uint64{1}}, 0
			if isAttacked {
				faulty.send(orderer, offer)
				c.every(1900*time.Millisecond, func() {
					nonce++
					faulty.send(orderer, &message.Txs{Txs: []*block.Tx{c.tx(1, nonce, 1000)}})
					faulty.send(orderer, &message.Txs{})
					faulty.send(orderer, offer)
				})
			}
			c.connect(orderer, b) // not its origin, so that only reconciliation brings it
			select {
			case took := <-committed:
				t.Logf("attacked %v: committed %v after the orderer's start", isAttacked, took)
			case <-time.After(4 * time.Minute): // virtual
				t.Errorf("attacked %v: the acknowledged transaction is in no block after 4 min; the chain is at height %d, its expiry is %d, and its peer still has it: %v",
					isAttacked, a.ledger.Tip().Height, tx.Expiry, a.pool.Has(tx.ID()))
			}
		})
	}
}

// Six neighbours each answer one Want late, with a useless transaction every four seconds.
func TestLateAnswersCannotKeepTheTurn(t *testing.T) {
	runHarness(t, func(d *harness) {
		faulty := []wire.PeerID{"a", "b", "c", "d", "e", "f"}
		for _, p := range faulty[3:] {
			d.driver.PeerUp(p, wire.Hello{Base: 1})
		}
		offer := &message.Inventory{High: math.MaxUint64}
		for i := range uint64(1000) {
			offer.Hashes = append(offer.Hashes, i+1)
		}
		d.driver.PeerUp("honest", wire.Hello{Base: 1})
		for _, p := range faulty {
			d.receive(p, offer)
			time.Sleep(3 * time.Second) // virtual; the request times out
		}
		stale := &message.Txs{Txs: []*block.Tx{d.orderer.SignTx(d.genesis.ID(), block.TxFields{Expiry: 1 << 40})}}
		wants := 0
		for i := range 900 { // ten minutes
			sent := d.receive(faulty[i%len(faulty)], stale)
			if i >= 3 && i%3 == 0 {
				sent = append(sent, d.receive("honest", &message.Inventory{High: math.MaxUint64, Hashes: []uint64{7777}})...)
			}
			time.Sleep(700 * time.Millisecond) // virtual
			wants += len(find[*message.Want](append(sent, d.settle()...), "honest"))
		}
		if d.wantNoCharge(); wants == 0 {
			t.Error("the transaction that an honest neighbour offers is not requested for ten minutes")
		}
	})
}

// Reconciliation brings the leader a transaction that gossip has lost. A faulty orderer cannot prevent that.

// asksFor reports whether the peer requests a transaction that a neighbour's inventory shows.
func (d *harness) asksFor(from wire.PeerID) bool {
	sent := d.receive(from, &message.Inventory{High: math.MaxUint64, Hashes: []uint64{1}})
	return len(find[*message.Want](sent, from)) > 0
}

// A header at a great height, which the orderer can renew at any time, does not make a peer believe that it is behind. Nor do most neighbours.
func TestProposedHeightsStopNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b"); l.prefer("c") })
		d.states[block.ID{}] = d.ledger.State().WithTip(block.Tip{Height: 1<<40 - 1})
		d.receive("a", announce(d.distantBlock(1<<40), 0))
		if d.driver.HighestSigned() != 1<<40-1 || !d.asksFor("b") {
			t.Errorf("the highest header proves height %d, and the peer requests nothing", d.driver.HighestSigned())
		}
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.receive(p, &message.Tip{Height: 1000})
		}
		if d.driver.Progress().Behind {
			t.Error("the peer believes its neighbours")
		}
	})
}

// Honest neighbours relay proposed blocks above the next height. They do not thereby confirm a faulty orderer's claim to be far ahead.
func TestRelayedProposalsStopNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b"); l.prefer("c") })
		ahead := d.blockOn(d.block(d.txs(1)).Tip(), d.txs(1))
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.receive(p, announce(ahead, 0))
		}
		d.receive("a", &message.Tip{Height: 1000})
		if !d.asksFor("b") {
			t.Error("the peer requests nothing")
		}
	})
}

// A neighbour always has another transaction, and answers just in time. Other neighbours are asked too.
func TestSlowNeighbourStopsNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.severalOrderers(toBFT)
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b") })
		txs := d.txs(5)
		for i := range txs {
			d.asksFor("a")
			time.Sleep(1500 * time.Millisecond) // virtual
			if d.asksFor("b") {
				return
			}
			d.receive("a", &message.Txs{Txs: txs[i:][:1]})
			d.receive("a", &message.Txs{})
		}
		t.Error("the other neighbour is never asked")
	})
}

// In a running chain most neighbours are often a block ahead. They do not thereby confirm a faulty orderer's claim to be far ahead.
func TestSmallLagConfirmsNoClaim(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.severalOrderers(toBFT)
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b"); l.prefer("c") })
		d.receive("a", &message.Tip{Height: 1000})
		d.receive("b", &message.Tip{Height: d.ledger.Tip().Height + 1})
		if !d.asksFor("b") {
			t.Error("the peer requests nothing")
		}
		if d.driver.Progress().Behind {
			t.Error("the peer postpones old blocks and transaction IDs")
		}
	})
}

// While its pool is full, a peer requests no transactions. The next comparison after a block has made room finds them.
func TestFullPoolRequestsLater(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(poolMax + 2)
		d.pool.Offer(time.Now(), txs[:poolMax])
		if v := d.driver.Validate(t.Context(), "a", message.Encode(&message.Txs{Txs: txs[poolMax : poolMax+1]})); v != p2p.VerdictIgnore {
			t.Fatalf("verdict %v while the pool is full, want ignore", v)
		}
		salt := block.SipKey{K0: 1}
		sent := d.receive("a", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: []uint64{salt.Sum64(txs[poolMax+1].ID())}})
		if w := find[*message.Want](sent, ""); len(w) > 0 {
			t.Fatal("transactions were requested for a full pool")
		}
		d.receive("b", announce(d.block(txs[:2])))
		wants := find[*message.Want](d.receive("a", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: []uint64{salt.Sum64(txs[poolMax].ID())}}), "")
		if d.ledger.Tip().Height != 1 {
			t.Fatal("the block was not accepted")
		}
		if len(wants) != 1 || len(wants[0].Hashes) != 1 || wants[0].Salt.Sum64(txs[poolMax].ID()) != wants[0].Hashes[0] {
			t.Errorf("requested %+v, want the transaction that gossip brought", wants)
		}
	})
}

// A pool that lacks many transactions requests them without pauses between the answers.
func TestMissingTxsAreRequestedWithoutPause(t *testing.T) {
	runHarness(t, func(d *harness) {
		key, salt := sig.NewKey([32]byte{3}), block.SipKey{K0: 1}
		missing := map[uint64]*block.Tx{}
		var hashes []uint64
		for i := range poolMax {
			x := key.SignTx(d.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 100, Payload: make([]byte, 60_000)})
			h := salt.Sum64(x.ID())
			missing[h], hashes = x, append(hashes, h)
		}
		slices.Sort(hashes)
		sent := d.receive("a", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: hashes})
		want := find[*message.Want](sent, "a")
		if len(want) != 1 || len(want[0].Hashes) != poolMax {
			t.Fatalf("requested %+v, want all transactions", want)
		}
		// No other peer is asked for the same transactions at the same time.
		other := d.receive("b", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: hashes})
		if w := find[*message.Want](other, "b"); len(w) > 0 {
			t.Errorf("%d transactions were requested from a second peer too", len(w[0].Hashes))
		}
		size := 0
		for _, h := range hashes {
			if size += missing[h].Size(); size > txs.WantBytes {
				break
			}
			d.receive("a", &message.Txs{Txs: []*block.Tx{missing[h]}})
		}
		begun := time.Now()
		next := find[*message.Inventory](d.receive("a", &message.Txs{}), "a")
		if len(next) != 1 || next[0].Reply || time.Since(begun) > 0 {
			t.Fatalf("after a truncated answer the driver sent %+v, want the next inventory at once", next)
		}
		if n, _, _ := d.pool.Pending(); n != poolMax/2+1 {
			t.Errorf("%d transactions are in the pool, want the common share, and one for the neighbour", n)
		}
		d.wantNoCharge()
	})
}

// An answer to Want ends with an empty message. A peer that sends many of those unrequested is charged.
func TestWantReplyHasEnd(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(3)
		d.pool.Offer(time.Now(), list)
		salt := block.SipKey{K0: 1}
		var hashes []uint64
		for _, x := range list {
			hashes = append(hashes, salt.Sum64(x.ID()))
		}
		slices.Sort(hashes)
		got := find[*message.Txs](d.receive("a", &message.Want{Salt: salt, Hashes: hashes}), "a")
		if len(got) != 2 || len(got[0].Txs) != 3 || len(got[1].Txs) != 0 {
			t.Errorf("the answer is %+v, want all three transactions and the end", got)
		}
		for range maxUnrequested/messageOverhead + 1 {
			d.receive("b", &message.Txs{})
		}
		d.wantCharge("more answers than")
	})
}

// A peer that is several blocks behind the orderer does not compare its pool with others.
func TestPeerThatIsBehindDoesNotComparePools(t *testing.T) {
	for behind, wantRequests := range map[uint64]int{2: 1, 7: 0} {
		runHarness(t, func(d *harness) {
			d.pool.Offer(time.Now(), d.txs(2))
			time.Sleep(2 * txs.SettleAge) // virtual
			d.settle()
			d.prove(behind)
			time.Sleep(3 * txs.SettleAge) // virtual
			own := find[*message.Inventory](d.settle(), "")
			sent := d.receive("a", &message.Inventory{High: math.MaxUint64, Hashes: []uint64{1, 2}})
			requests, replies := find[*message.Want](sent, "a"), find[*message.Inventory](sent, "a")
			if len(requests) != wantRequests || len(replies) != 1 || !replies[0].Reply {
				t.Errorf("%d blocks behind: sent %d requests and %d replies, want %d and 1", behind, len(requests), len(replies), wantRequests)
			}
			if compares := len(own) > 0 || len(replies[0].Hashes) > 0; compares != (wantRequests > 0) {
				t.Errorf("%d blocks behind: sent %d inventories, and %d hashes in a reply", behind, len(own), len(replies[0].Hashes))
			}
		})
	}
}

// In a fast network several blocks are always on their way. That does not keep a peer from comparing pools.
func TestBlocksInFlightStopNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		if err := d.driver.Propose(d.t.Context(), d.block(d.txs(1))); err != nil {
			t.Fatal(err)
		}
		d.prove(1 + CatchupGap)
		if !d.asksFor("b") {
			t.Error("the peer counts as behind although its last block is new")
		}

		time.Sleep(5 * time.Second) // virtual
		if !d.driver.Progress().Behind {
			t.Error("the peer does not count as behind although the blocks have not come")
		}
	})
}

// A faulty orderer signs a header at a height that the chain never reaches. Peers soon compare their pools again, even if a member repeats
// the header.
func TestPoolsAreComparedAfterADistantHeader(t *testing.T) {
	runHarness(t, func(d *harness) {
		m := announce(d.distantBlock(1<<40), 0)
		d.receive("a", m)
		time.Sleep(time.Minute)
		d.receive("a", m)
		sent := d.receive("b", &message.Inventory{High: math.MaxUint64, Hashes: []uint64{1, 2}})
		if d.driver.HighestSigned() != 1<<40 || len(find[*message.Want](sent, "b")) != 1 {
			t.Errorf("the highest header is at height %d, and the peer sent %+v", d.driver.HighestSigned(), sent)
		}
	})
}

// prove lets the neighbours prove that the chain has a height.
func (d *harness) prove(height uint64) {
	d.driver.inLoop(func(l *loop, now time.Time) {
		for _, p := range l.neighbours {
			l.core.PeerTip(now, p, height)
		}
		l.core.SealedAhead(now, "c", height)
	})
}
