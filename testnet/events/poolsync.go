package events

import (
	"math"
	"slices"

	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/genesis"
	"grapevine/internal/dissemination/txpace"
)

// This file reconciles pools, by the rules of package txpace. A transaction's number stands for its salted hash.

// inventory returns the hashes of the pool's oldest transactions. It omits those that may still be on their way to a neighbour.
func (t *txDriver) inventory(w *world, with *peer, isNew bool) (hashes []uint64) {
	entries := t.peer.pool.entries
	if by := t.router.SettledBy(w.time(), with.id, isNew); !by.IsZero() {
		entries = t.peer.pool.arrivedBy(w.now - int64(w.time().Sub(by)))
	}
	for _, e := range entries[:min(len(entries), message.MaxHashes)] {
		hashes = append(hashes, uint64(e.number))
	}
	slices.Sort(hashes)
	return hashes
}

// reconcile carries out the reconciler's pending effects, and says whether there were any.
func (t *txDriver) reconcile(w *world) bool {
	list := t.reconciler.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case txs.SendInventory:
			to := w.peer(x.To)
			if !x.First && t.core.IsPaused() {
				t.reconciler.Skip(x.To)
				continue
			}
			t.reply(w, to, &message.Inventory{Salt: x.Salt, High: math.MaxUint64, Hashes: t.inventory(w, to, x.First)})
		case txs.RequestTxs:
			t.reply(w, w.peer(x.From), &message.Want{Salt: x.Salt, Hashes: x.Hashes})
		}
	}
	return len(list) > 0
}

// onInventory compares a neighbour's inventory with the pool.
func (t *txDriver) onInventory(w *world, from *peer, m *message.Inventory) {
	var own, missing []uint64
	if !t.core.IsPaused() {
		isNew := txpace.IsNew(w.time(), t.connectedAt[from])
		own = t.inventory(w, from, isNew)
		if txpace.MayWant(isNew, t.peer.tip.Height, from.tip.Height, catchup.Gap) {
			missing = w.toRequest(t.peer, slices.Clone(m.Hashes))
		}
	}
	t.reconciler.OnInventory(w.time(), from.id, m.Salt, m.Reply, missing)
	if !m.Reply {
		lacking := slices.DeleteFunc(own, func(n uint64) bool { _, has := slices.BinarySearch(m.Hashes, n); return has })
		t.reply(w, from, &message.Inventory{Salt: m.Salt, High: m.High, Hashes: lacking, Reply: true})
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
