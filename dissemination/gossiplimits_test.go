package dissemination

import (
	"errors"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A member gossips valid transactions one by one to an honest neighbour of this peer, which relays them. It also sends them to this peer, in
// large batches. So the honest neighbour's messages are new to GossipSub, and contain nothing new. It is not
// penalized.
func TestSoakGuardHonestRelayOfSmallBatchesIsCharged(t *testing.T) {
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
func TestLargeGuardRefusedTransactionsAreVerifiedAgain(t *testing.T) {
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
