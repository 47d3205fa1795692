package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p/wire"
)

// Submitted transactions are sent directly to all neighbours if nearly all members are neighbours, or if the number of
// members is not known yet. Otherwise they are published by GossipSub.
func TestSubmittedTxsAreSentDirectlyOrByGossipSub(t *testing.T) {
	for _, c := range []struct {
		name          string
		members       int
		sent, publish int
	}{
		{"all are neighbours", 4, 3, 0},
		{"half are neighbours", 7, 0, 1},
		{"unknown number of members", 0, 3, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				d.driver.SetMembers(4, nil) // the previous state
				d.driver.SetMembers(c.members, nil)
				d.settle()
				d.driver.Publish(d.txs(2))
				time.Sleep(txs.BatchEvery) // virtual
				to := map[string]int{}
				for _, x := range d.settle() {
					if m, ok := x.msg.(*message.Txs); ok && m.Pushed && len(m.Txs) == 2 {
						to[string(x.to)]++
					}
				}
				if published := int(d.published.Load()); len(to) != c.sent || published != c.publish {
					t.Errorf("sent to %v, and published %d times: want %d neighbours, and %d", to, published, c.sent, c.publish)
				}
			})
		})
	}
}

// A peer with few neighbours always sends batches directly: GossipSub would send as many copies.
func TestFewNeighboursGetAllBatchesDirectly(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.SetMembers(4, nil)
		d.settle()
		list := d.txs(200)
		for n := range 100 {
			d.driver.Publish(list)
			if d.settle(); d.published.Load() > 0 {
				t.Fatalf("after %d batches at once, a batch is left to GossipSub", n)
			}
		}
		if got := d.driver.publisher.stats().Direct; got < 99*uint64(len(list)) {
			t.Errorf("%d transactions were sent directly, want those of all full batches", got)
		}
	})
}

// Full queues lower the intake rate only if most neighbours have one. A neighbour that has disconnected gets nothing
// more.
func TestFullQueuesLowerIntakeRate(t *testing.T) {
	for fullQueues, want := range map[int]bool{1: false, 2: true} {
		n := 0
		room := func() bool { n++; return n > fullQueues }
		runHarnessWith(t, harnessConfig{seed: 1, room: room}, func(d *harness) {
			d.driver.SetMembers(4, nil)
			d.settle()
			before := d.driver.IntakeRate()
			n = 0
			d.driver.Publish(d.txs(1))
			d.settle()
			if lowered := d.driver.IntakeRate() < before; lowered != want {
				t.Errorf("with %d of 3 queues full the intake rate fell: %v, want %v", fullQueues, lowered, want)
			}
			d.driver.PeerDown("a")
			d.driver.PeerDown("b")
			d.driver.SetMembers(2, nil)
			d.settle()
			n = fullQueues
			d.driver.Publish(d.txs(2)[1:])
			time.Sleep(txs.BatchEvery) // virtual
			if got := find[*message.Txs](d.settle(), ""); len(got) != 1 {
				t.Errorf("sent %d times, want once, to the remaining neighbour", len(got))
			}
		})
	}
}

// Gossiped transactions are accepted without a request, and invalid ones are charged. A neighbour that only repeats
// known transactions is ignored for a while.
func TestPushedTxs(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(3)
		d.push("a", list[:1]...)
		if !d.pool.Has(list[0].ID()) || !d.preferred["a"] {
			t.Error("a gossiped transaction is not in the pool, or its sender is not preferred")
		}
		delete(d.preferred, "a")
		if d.push("a", list[2:]...); !d.preferred["a"] {
			t.Error("the host was not told of the second delivery")
		}
		for range 3 * int(laneBurst/staleGossipCost) {
			d.driver.Receive("b", (&message.Txs{}).Lane(), message.Encode(&message.Txs{Txs: list[:1], Pushed: true}))
		}
		d.wantNoCharge()
		d.settle()
		d.receive("b", &message.Txs{Txs: list[1:2], Pushed: true})
		time.Sleep(groupEvery) // virtual
		if d.settle(); d.pool.Has(list[1].ID()) {
			t.Error("gossip was accepted from a peer that is to be ignored")
		}
		forged := list[1].TxFields.WithSignature(list[2].Signature)
		d.push("c", forged)
		d.wantCharge("wrong signature")
	})
}

// Transactions that several neighbours push at about the same time are verified together. If the signature of one is invalid, only
// its sender is charged, and the others are added.
func TestPushedTxsAreAddedInGroups(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(5)
		d.push("a", list[0])
		forged := list[1].TxFields.WithSignature(list[2].Signature)
		for from, tx := range map[wire.PeerID]*block.Tx{"a": list[2], "b": forged, "c": list[3]} {
			d.receive(from, &message.Txs{Txs: []*block.Tx{tx}, Pushed: true})
			if d.pool.Has(tx.ID()) {
				t.Errorf("the transaction of %s was added at once, want it in a group with others", from)
			}
		}
		time.Sleep(groupEvery) // virtual
		d.settle()
		if !d.pool.Has(list[2].ID()) || !d.pool.Has(list[3].ID()) || d.pool.Has(forged.ID()) {
			t.Error("the pool must have the two valid transactions, and not the third")
		}
		d.wantCharge("b: ")
		d.wantNoCharge()
	})
}

// A full group does not wait.
func TestFullGroupIsAddedAtOnce(t *testing.T) {
	p := newPushedTxs(nil)
	for range 3 {
		p.add(&receivedTxs{txs: slices.Repeat([]*block.Tx{block.TxFields{}.WithSignature(block.Signature{})}, fullGroup/2)})
	}
	if group, _ := p.next(t.Context(), time.Now().Add(time.Hour)); len(group) != 2 {
		t.Errorf("the group has %d messages, want 2", len(group))
	}
	if group, _ := p.next(t.Context(), time.Now()); len(group) != 1 {
		t.Errorf("the next group has %d messages, want the last one", len(group))
	}
}

// Under a heavy load transactions wait for a large group, unless a block needs them.
func TestFlushEndsTheBulkPause(t *testing.T) {
	runHarnessWith(t, harnessConfig{poolMax: 2 * fullGroup}, func(d *harness) {
		all := d.txs(1 + int(bulkPause/pausePerTx))
		many, later := all[1:], all[:1]
		d.driver.inflow.pushed.add(&receivedTxs{from: "a", txs: many})
		d.settle()
		d.driver.inflow.pushed.add(&receivedTxs{from: "a", txs: later})
		time.Sleep(bulkPause / 2) // virtual
		if d.settle(); !d.pool.Has(many[0].ID()) || d.pool.Has(later[0].ID()) {
			t.Fatal("the pool does not have just the first group")
		}
		begun := time.Now()
		if d.driver.inflow.pushed.flush(); !d.pool.Has(later[0].ID()) || time.Since(begun) > 0 {
			t.Errorf("after a flush of %v the pool has the transaction: %v", time.Since(begun), d.pool.Has(later[0].ID()))
		}
		d.driver.inflow.pushed.flush() // returns also without a group
	})
}

// A peer that is several blocks behind the orderer does not compare its pool with others.
func TestPeerThatIsBehindDoesNotComparePools(t *testing.T) {
	for behind, wantRequests := range map[uint64]int{4: 1, 5: 0} {
		runHarness(t, func(d *harness) {
			d.pool.Offer(time.Now(), d.txs(2))
			time.Sleep(2 * txs.SettleAge) // virtual
			d.settle()
			d.driver.inLoop(func(l *loop, now time.Time) { l.noteSigned(now, &block.Header{Height: behind}) })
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

// On a lightly loaded network no transaction waits for a batch at its own peer, or for a group at the receiver.
func TestSingleTxsDoNotWait(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(poolMax)
		for i := 0; i < len(list); i += 2 {
			d.driver.Publish(list[i : i+1])
			sent := find[*message.Txs](d.settle(), "")
			d.receive("a", &message.Txs{Txs: list[i+1 : i+2], Pushed: true})
			if pooled := d.pool.Has(list[i+1].ID()); len(sent) != 3 || !pooled {
				t.Fatalf("round %d: sent to %d neighbours, in the pool: %v; want 3 and true at once", i/2, len(sent), pooled)
			}
			time.Sleep(3 * time.Millisecond) // virtual
		}
	})
}
