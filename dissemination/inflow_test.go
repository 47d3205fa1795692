package dissemination

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

func TestQueueOfPushedTxsIsBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		defer close(done)
		p, added := newPushedTxs(done), make(chan struct{}, 10)
		large := []*block.Tx{block.TxFields{Payload: make([]byte, 1_000_000)}.WithSignature(block.Signature{})}
		go func() {
			for range cap(added) {
				p.add(&receivedTxs{txs: large})
				added <- struct{}{}
			}
		}()
		if synctest.Wait(); len(added) != 2 {
			t.Errorf("the queue has taken %d MB, want 2", len(added))
		}
		if group, _ := p.next(t.Context(), time.Now().Add(time.Hour)); len(group) != 3 {
			t.Errorf("the group has %d MB, want 3", len(group))
		}
	})
}

func TestStaleLimitOutlastsAConnection(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(1)
		d.driver.inflow.stalePushLimit.spend("a", 2*laneBurst)
		d.driver.PeerDown("a")
		d.settle()
		d.receive("a", &message.Txs{Txs: list, Pushed: true})
		time.Sleep(2 * laneBurst) // virtual
		if d.pool.Has(list[0].ID()) {
			t.Error("the new connection has a new limit")
		}
		d.driver.PeerDown("b")
		if d.settle(); len(d.driver.inflow.stalePushLimit.list()) > 0 {
			t.Error("a paid debt takes memory")
		}
	})
}

// A member gossips valid transactions one by one to an honest neighbour of this peer, which relays them. It also sends them to this peer, in
// large batches. So the honest neighbour's messages are new to GossipSub, and contain nothing new. It is not
// penalized.
func TestSoakHonestRelayOfSmallBatchesIsNotCharged(t *testing.T) {
	const count, perSecond = 30_000, 10_000
	var txs []*block.Tx
	var relayed [][]byte
	gossip := func(txs ...*block.Tx) []byte { return message.Encode(&message.Txs{Txs: txs, Pushed: true}) }
	cfg := harnessConfig{seed: 1, poolMax: 100_000}
	runHarnessWith(t, cfg, func(d *harness) { // the honest neighbour
		txs = d.txs(count)
		for _, tx := range txs {
			time.Sleep(time.Second / perSecond)
			if m := gossip(tx); d.driver.Validate(t.Context(), "a", m) == p2p.VerdictAccept {
				relayed = append(relayed, m)
			}
		}
		d.wantNoCharge()
	})
	runHarnessWith(t, cfg, func(d *harness) {
		begun := time.Now()
		for i, m := range relayed {
			if i%200 == 0 {
				d.driver.Validate(t.Context(), "a", gossip(txs[i:i+200]...))
			}
			time.Sleep(time.Second / perSecond)
			d.driver.Validate(t.Context(), "b", m)
			if len(d.charges) == 11 { // more than the score allows
				t.Errorf("after %v and %d of the %d relayed messages: 11 times %q", time.Since(begun), i, len(relayed), <-d.charges)
				return
			}
		}
	})
}

// The pool refuses a member's valid transactions, since its share is full. The member pushes the same message again and again.
// The peer soon ignores it.
func TestLargeMemberThatRepeatsRefusedTxsIsIgnored(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := make([]*block.Tx, message.PayloadBytes/block.TxOverhead)
		for i := range txs {
			txs[i] = sig.NewKey([32]byte{9, byte(i), byte(i >> 8)}).SignTx(d.genesis.ID(), block.TxFields{Expiry: 100})
		}
		m := message.Encode(&message.Txs{Txs: txs, Pushed: true})
		const count, interval = 300, 4 * time.Millisecond
		for range count {
			d.driver.Receive("a", wire.Txs, m)
			time.Sleep(interval)
		}
		time.Sleep(time.Second)
		allowed := laneBurst + count*interval + time.Duration(2*fullGroup+maxQueuedPushes*len(txs))*signatureCost // with those in the queue
		if verified := d.pool.Stats().Refused; verified == 0 || time.Duration(verified)*signatureCost > allowed {
			t.Errorf("%d signatures were verified in vain, of %d", verified, count*len(txs))
		}
	})
}

// Members send new transactions in small messages. What the peer relays of all of them together stays below what its neighbours tolerate.
func TestLargeRelayedGossipIsLimited(t *testing.T) {
	runHarnessWith(t, harnessConfig{seed: 1, poolMax: 100_000}, func(d *harness) {
		txs, relayed := d.txs(int(laneBurst/relayInterval)+100), 0
		for i, tx := range txs {
			from := []wire.PeerID{"a", "b", "c"}[i%3]
			if d.driver.Validate(t.Context(), from, message.Encode(&message.Txs{Txs: []*block.Tx{tx}, Pushed: true})) == p2p.VerdictAccept {
				relayed++
			}
		}
		pooled, _, _ := d.pool.Pending()
		if relayed == len(txs) || time.Duration(relayed)*ignoredGossipInterval > ignoredGossipBurst || pooled != len(txs) {
			t.Errorf("of %d messages at once, %d were relayed, and %d are in the pool", len(txs), relayed, pooled)
		}
	})
}

// The ledger cannot be read for one transaction of a batch, so that its signature is not verified. The batch is not relayed.
func TestGossipWithAFailedLookUpIsNotRelayed(t *testing.T) {
	forged := sig.NewKey([32]byte{9}).SignTx(block.ID{1}, block.TxFields{Expiry: 100}) // for another network
	committed := func(id block.ID) (bool, error) {
		if id == forged.ID() {
			return false, errors.New("input/output error")
		}
		return false, nil
	}
	runHarnessWith(t, harnessConfig{seed: 1, committed: committed}, func(d *harness) {
		m := &message.Txs{Txs: append(d.txs(1), forged), Pushed: true}
		if verdict := d.driver.Validate(t.Context(), "a", message.Encode(m)); verdict != p2p.VerdictIgnore || !d.pool.Has(m.Txs[0].ID()) {
			t.Errorf("the verdict is %v, and the valid transaction is in the pool: %v", verdict, d.pool.Has(m.Txs[0].ID()))
		}
		d.wantNoCharge()
	})
}

func TestUnrequestedTxsAreDropped(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		d.receive("a", &message.Txs{Txs: txs})
		if n, _, _ := d.pool.Pending(); n != 0 {
			t.Fatalf("%d unrequested transactions entered the pool", n)
		}
		salt := block.SipKey{K0: 1, K1: 2}
		var hashes []uint64
		for _, x := range txs {
			hashes = append(hashes, salt.Sum64(x.ID()))
		}
		slices.Sort(hashes)
		sent := d.receive("a", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: hashes})
		if w := find[*message.Want](sent, "a"); len(w) != 1 || !slices.Equal(w[0].Hashes, hashes) {
			t.Fatalf("the driver sent %+v, want a Want for all three", sent)
		}
		forged := txs[0].TxFields.WithSignature(txs[1].Signature)
		d.receive("a", &message.Txs{Txs: []*block.Tx{forged, txs[1]}})
		d.wantCharge("wrong signature")
		d.receive("a", &message.Txs{Txs: []*block.Tx{txs[2], txs[0]}}) // one more is outstanding
		if n, _, _ := d.pool.Pending(); n != 2 {
			t.Errorf("%d transactions are in the pool, want 2", n)
		}
	})
}

func TestGossipVerdicts(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		far := sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Expiry: 1 << 40})
		foreign := sig.NewKey([32]byte{2}).SignTx(block.ID{9}, block.TxFields{Expiry: 5})
		for _, c := range []struct {
			name string
			data []byte
			want p2p.Verdict
		}{
			{"two new transactions", message.Encode(&message.Txs{Txs: txs[:2]}), p2p.VerdictAccept},
			{"one new and one known transaction", message.Encode(&message.Txs{Txs: txs[1:]}), p2p.VerdictAccept},
			{"nothing new", message.Encode(&message.Txs{Txs: txs}), p2p.VerdictIgnore},
			{"expiry too far ahead", message.Encode(&message.Txs{Txs: []*block.Tx{far}}), p2p.VerdictIgnore},
			{"of another network", message.Encode(&message.Txs{Txs: []*block.Tx{foreign}}), p2p.VerdictReject},
			{"garbage", []byte("garbage"), p2p.VerdictReject},
			{"another message", message.Encode(&message.Want{}), p2p.VerdictReject},
		} {
			if got := d.driver.Validate(t.Context(), "a", c.data); got != c.want {
				t.Errorf("%s: verdict %v, want %v", c.name, got, c.want)
			}
		}
		for range 3 {
			<-d.charges
		}
		d.wantNoCharge()
	})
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
