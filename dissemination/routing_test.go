package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// joinLargeNetwork adds the neighbours origin and next, which route. Next is a neighbour of the orderer, whose short ID is returned.
func (d *harness) joinLargeNetwork() (orderers []uint64) {
	orderer := message.ShortPeerID(p2p.PeerIDFromKey(d.orderer.Public()))
	d.driver.SetMembers(1000, nil)
	for _, p := range []wire.PeerID{"origin", "next"} {
		d.driver.PeerUp(p, wire.Hello{Base: 1, VersionHigh: p2p.VersionRouting})
	}
	d.receive("next", &message.Routes{List: []message.Route{{Orderer: orderer, Hops: 1}}})
	time.Sleep(2 * time.Second) // virtual
	sent := d.settle()
	if len(find[*message.Routes](sent, "origin")) != 1 || len(find[*message.Routes](sent, "")) != 2 {
		d.t.Fatal("the route must be advertised once, and to no older peer")
	}
	return []uint64{orderer}
}

// forwarded returns how many transactions the peer forwards of those that origin routes through it.
func (d *harness) forwarded(orderers []uint64, list ...*block.Tx) (count int) {
	time.Sleep(2 * groupEvery) // virtual
	for _, m := range find[*message.Txs](d.receive("origin", &message.Txs{Txs: list, Pushed: true, Orderers: orderers}), "next") {
		count += len(m.Txs)
	}
	return count
}

func TestRelayForwardsAllValidTxs(t *testing.T) {
	runHarness(t, func(d *harness) {
		orderers, list := d.joinLargeNetwork(), d.txs(poolMax+4)
		d.push("a", list[0])
		if d.forwarded(orderers, list[0]) != 1 {
			t.Error("a transaction that another peer has put into the pool first is not forwarded")
		}
		d.pool.Offer(time.Now(), list[:poolMax])
		if got := d.forwarded(orderers, list[poolMax:poolMax+2]...); got != 2 || d.pool.Has(list[poolMax].ID()) {
			t.Errorf("forwarded %d transactions that the full pool refuses, want 2", got)
		}
		if d.forwarded(orderers, list[0], list[poolMax]) != 0 {
			t.Error("repeated transactions are forwarded again")
		}
		d.wantNoCharge()
		forged := list[poolMax+2].TxFields.WithSignature(list[0].Signature)
		if got := d.forwarded(orderers, forged, list[poolMax+3]); got != 1 {
			t.Errorf("forwarded %d, want only the transaction with a valid signature", got)
		}
		d.wantCharge("origin: ")
	})
}

// A routed transaction is left to its block. If there is none, reconciliation spreads it, and gossip does not.
func TestOverdueRoutedTxIsReconciled(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.joinLargeNetwork()
		list := d.txs(2)
		listed := func() int {
			return len(find[*message.Inventory](d.receive("a", &message.Inventory{High: math.MaxUint64}), "a")[0].Hashes)
		}
		d.pool.Offer(time.Now(), list)
		d.driver.Publish(list)
		if sent := find[*message.Txs](d.settle(), ""); len(sent) != 1 || len(sent[0].Orderers) != 1 {
			t.Fatalf("sent %v, want one routed batch", sent)
		}
		d.receive("a", announce(d.block(list[:1])))
		time.Sleep(900 * time.Millisecond) // virtual
		if d.settle(); d.published.Load() != 0 || listed() != 0 {
			t.Error("a transaction is spread while it may be on its way to a block")
		}
		time.Sleep(time.Second) // virtual
		d.settle()
		if d.published.Load() != 0 || listed() != 1 {
			t.Errorf("published %d batches, and lists %d transactions, want 0 and 1", d.published.Load(), listed())
		}
		d.wantNoCharge()
	})
}

// A faulty orderer can sign a header that no block follows. The time until other blocks are committed then says nothing about blocks.
func TestHeaderWithoutBlockDoesNotDelayRetries(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.joinLargeNetwork()
		list := d.txs(2)
		d.pool.Offer(time.Now(), list[:1])
		d.receive("a", announce(d.distantBlock(1<<40)))
		time.Sleep(time.Minute) // virtual
		d.receive("a", announce(d.block(list[:1])))
		time.Sleep(3 * time.Second) // virtual
		if _, err := d.pool.SubmitAndSend(time.Now(), list[1:], false, d.driver.Publish); err != nil {
			t.Fatal(err)
		}
		d.settle()
		time.Sleep(2100 * time.Millisecond) // virtual
		if retries := find[*message.Txs](d.settle(), ""); d.ledger.Tip().Height != 1 || len(retries) != 1 {
			t.Errorf("%d retries at height %d, want one after two time-outs", len(retries), d.ledger.Tip().Height)
		}
	})
}

// In a full mesh, reconciliation is the only way to the orderer for a transaction that it has missed, for example in a crash.
func TestLateBlockDoesNotDelayReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(2)
		late := d.block(list[:1])
		time.Sleep(2 * time.Second) // virtual; the neighbours are no longer new
		d.receive("a", announce(d.distantBlock(2)))
		time.Sleep(2 * time.Second) // virtual
		d.pool.Offer(time.Now(), list)
		d.receive("a", announce(late))
		time.Sleep(1600 * time.Millisecond) // virtual
		if listed := find[*message.Inventory](d.receive("a", &message.Inventory{High: math.MaxUint64}), "a")[0].Hashes; len(listed) != 1 {
			t.Errorf("the inventory has %d transactions, want the one that is not committed", len(listed))
		}
	})
}

// GossipSub relays a message unchanged, and peers of protocol versions before VersionRouting penalize the relay for a field that they do not know.
func TestGossipWithOrderersIsNotRelayed(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(3)
		gossip := func(tx *block.Tx, field ...byte) p2p.Verdict {
			plain := message.Encode(&message.Txs{Txs: []*block.Tx{tx}, Pushed: true})
			_, _, tagSize := protowire.ConsumeTag(plain)
			body, _ := protowire.ConsumeBytes(plain[tagSize:])
			return d.driver.Validate(t.Context(), "a", protowire.AppendBytes(plain[:tagSize:tagSize], append(body, field...)))
		}
		const orderersTag = 3<<3 | byte(protowire.BytesType)
		if gossip(list[0]) != p2p.VerdictAccept {
			t.Error("a plain batch is not relayed")
		}
		if gossip(list[1], orderersTag, 8, 1, 2, 3, 4, 5, 6, 7, 8) == p2p.VerdictAccept {
			t.Error("a batch with an orderer is relayed")
		}
		if gossip(list[2], orderersTag, 0) == p2p.VerdictAccept {
			t.Error("a batch with an empty list of orderers is relayed")
		}
		d.settle()
	})
}

// A client repeats its request at another peer, since the first one has crashed. That peer has the transaction from a message that is not
// forwarded, or as a relay. It acknowledges the transaction, and has to send it.
func TestAcknowledgedDuplicateIsSent(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.joinLargeNetwork()
		list := d.txs(1)
		d.push("origin", list...)
		verdicts, err := (&Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}).Submit(d.t.Context(), list)
		if err != nil || verdicts[0].Status != mempool.Duplicate || d.pool.LocalBytes().Pending == 0 {
			t.Fatal(verdicts, err)
		}
		time.Sleep(10 * time.Second) // virtual
		if len(find[*message.Txs](d.settle(), "")) == 0 && d.published.Load() == 0 {
			t.Error("the acknowledged transaction is neither routed nor gossiped")
		}
	})
}

// A peer that is far behind refuses the transactions of a client at the tip, whose expiry seems too distant. So it must offer no route.
func TestPeerFarBehindOffersNoRoute(t *testing.T) {
	runHarness(t, func(d *harness) {
		orderers := d.joinLargeNetwork() // checks that the route is advertised
		const tip = 3000                 // a minute at fifty blocks a second
		d.prove(tip)
		time.Sleep(time.Second) // virtual
		isWithdrawn := slices.ContainsFunc(find[*message.Routes](d.settle(), "origin"), func(m *message.Routes) bool { return len(m.List) == 0 })
		lifetime := d.ledger.State().Rules().Limits.MaxLifetime
		tx := d.orderer.SignTx(d.genesis.ID(), block.TxFields{Expiry: tip + lifetime - min(lifetime/10, 2000)}) // as refusal.SafeExpiry
		if !isWithdrawn && d.forwarded(orderers, tx) == 0 {
			t.Errorf("the peer knows that the chain is at height %d, advertises a route, and drops what is routed through it", d.driver.Progress().ChainHeight)
		}
	})
}

// Nor does a halted peer offer one, whose ledger falls behind for as long as the halt lasts.
func TestHaltedPeerOffersNoRoute(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.joinLargeNetwork()
		list := d.txs(2)
		first, second := d.block(list[:1]), d.block(list[1:])
		sent := append(d.receive("a", announce(first, 0)), d.receive("b", announce(second, 0))...)
		time.Sleep(time.Second) // virtual
		routes := find[*message.Routes](append(sent, d.settle()...), "origin")
		if d.driver.Halted() == nil || len(routes) != 1 || len(routes[0].List) > 0 {
			t.Errorf("the peer is halted by %v, and advertises %v", d.driver.Halted(), routes)
		}
	})
}

// An orderer of a full mesh forwards no routed transactions, which would fill the queues in which its clients' wait.
func TestOrdererOfAFullMeshForwardsNothing(t *testing.T) {
	runHarness(t, func(d *harness) {
		follower := d.connect(d.orderer)
		ids := []wire.PeerID{follower, d.driver.cfg.Self}
		d.driver.publisher.with(func(c *txroute.Core, now time.Time) { c.SetOrderers(now, ids) })
		time.Sleep(time.Second) // virtual
		m := &message.Txs{Txs: d.txs(1), Pushed: true, Orderers: []uint64{message.ShortPeerID(follower)}}
		if got := len(find[*message.Txs](d.receive("a", m), follower)); got != 0 || !d.pool.Has(m.Txs[0].ID()) {
			t.Errorf("%d copies are forwarded, want the transaction in the pool only", got)
		}
	})
}
