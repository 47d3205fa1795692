package events

import (
	"math"
	"slices"

	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/genesis"
	"grapevine/internal/dissemination/txpace"
	"grapevine/testnet/scenario"
)

// This file reconciles pools, by the rules of package txpace. A transaction's number stands for its salted hash.

// isBehind says whether the peer is too far behind to compare pools.
func (t *txDriver) isBehind(w *world) bool {
	isBFT := w.orderers != nil && w.plan.OrderingType() == scenario.BFT
	return txpace.Standing{Tip: t.peer.tip, Highest: t.highest, BFT: isBFT, Confirmed: t.core.Progress().Confirmed, Gap: catchup.Gap}.IsBehind(w.time())
}

// inventory returns the hashes of the pool in a range, and the end of the range that they cover. It omits the transactions that may still be on
// their way to a neighbour, unless that is new.
func (t *txDriver) inventory(w *world, with *peer, isNew bool, low, high uint64) (hashes []uint64, covered uint64) {
	entries := t.peer.pool.entries
	if !isNew {
		entries = t.peer.pool.arrivedBy(w.now - int64(t.router.SettleAge(w.time(), with.id)))
	}
	for _, e := range entries {
		if n := uint64(e.number); low <= n && n <= high {
			hashes = append(hashes, n)
		}
	}
	if slices.Sort(hashes); len(hashes) > message.MaxHashes {
		return hashes[:message.MaxHashes], hashes[message.MaxHashes-1]
	}
	return hashes, high
}

// reconcile carries out the reconciler's pending effects, and says whether there were any.
func (t *txDriver) reconcile(w *world) bool {
	list := t.reconciler.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case txs.SendInventory:
			to := w.peer(x.To)
			if !x.First && t.isBehind(w) {
				t.reconciler.Skip(x.To)
				continue
			}
			hashes, covered := t.inventory(w, to, x.First, x.Low, math.MaxUint64)
			t.reconciler.InventorySent(x.To, covered)
			t.reply(w, to, &message.Inventory{Salt: x.Salt, Low: x.Low, High: covered, Hashes: hashes})
		case txs.RequestTxs:
			t.reply(w, w.peer(x.From), &message.Want{Salt: x.Salt, Hashes: x.Hashes})
		}
	}
	return len(list) > 0
}

// onInventory compares a neighbour's inventory with the pool.
func (t *txDriver) onInventory(w *world, from *peer, m *message.Inventory) {
	var own, missing []uint64
	covered := m.High
	if !t.isBehind(w) {
		own, covered = t.inventory(w, from, txpace.IsNew(w.time(), t.connectedAt[from]), m.Low, m.High)
		missing = w.toRequest(t.peer, slices.DeleteFunc(slices.Clone(m.Hashes), func(n uint64) bool { return n > covered }))
	}
	t.reconciler.OnInventory(w.time(), from.id, m.Salt, m.Reply, missing)
	if !m.Reply {
		lacking := slices.DeleteFunc(own, func(n uint64) bool { _, has := slices.BinarySearch(m.Hashes, n); return has })
		t.reply(w, from, &message.Inventory{Salt: m.Salt, Low: m.Low, High: covered, Hashes: lacking, Reply: true})
	}
}

// onWant sends the requested transactions that are still in the pool.
func (t *txDriver) onWant(w *world, from *peer, m *message.Want) {
	var found []poolTx
	for _, e := range t.peer.pool.entries {
		if _, isWanted := slices.BinarySearch(m.Hashes, uint64(e.number)); isWanted {
			found = append(found, e)
		}
	}
	found = found[:fitting(found, len(found), txs.WantBytes)]

	for len(found) > 0 {
		n := fitting(found, len(found), message.PayloadBytes)
		if !t.reply(w, from, &message.Txs{Txs: w.txsOf(found[:n])}) {
			return
		}
		found = found[n:]
	}
	t.reply(w, from, &message.Txs{}) // ends the answer
}

// onAnswer adds requested transactions to the pool.
func (t *txDriver) onAnswer(w *world, from *peer, m *message.Txs) {
	t.reconciler.OnTxs(w.time(), from.id, txBytes(m.Txs), len(w.offerTxs(t.peer, from, m.Txs, false)), genesis.DefaultMaxTxBytes)
}

// compareWithOrderers compares the pool with those of a few orderers, if it has transactions that they should have by now.
func (t *txDriver) compareWithOrderers(w *world) {
	for _, i := range txpace.OrderersToCompare(w.time(), t.peer.pool.oldest(w), w.plan.Orderers, t.rng.Perm) {
		t.reconciler.CompareWith(w.time(), w.peers[i].id)
	}
}
