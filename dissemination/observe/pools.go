package observe

import (
	"maps"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// pooledTx is a transaction in this peer's pool.
type pooledTx struct {
	id block.ID
	at time.Time
}

// WatchTxs sets the transactions, at most message.MaxWatchedTxs, whose arrival in pools is watched. While this peer
// is an observer, its neighbours report these arrivals. More distant peers do not.
func (c *Core) WatchTxs(now time.Time, txs []block.ID) {
	c.txs = txs[:min(len(txs), message.MaxWatchedTxs)]
	maps.DeleteFunc(c.pools, func(id block.ID, _ []wire.PeerID) bool { return !slices.Contains(txs, id) })
	c.watchPool()
	if !c.renewAt.IsZero() && c.sendTxsAt.IsZero() {
		c.sendTxsAt = nextMessageAt(now, c.txsSentAt)
	}
}

// nextMessageAt returns when the next message may be sent: now, but at least reportInterval after the last one.
func nextMessageAt(now, last time.Time) time.Time {
	if now.Sub(last) < reportInterval {
		return last.Add(reportInterval)
	}
	return now
}

// watchPool makes the driver watch the pool for the transactions that this peer or its neighbours are interested in.
func (c *Core) watchPool() {
	all := slices.Clone(c.txs)
	for _, o := range c.observers {
		if !o.ended {
			all = append(all, o.txs...)
		}
	}
	if len(all) > 0 || c.watchesPool {
		c.effects.Add(effect.WatchPool{Txs: all})
	}
	c.watchesPool = len(all) > 0
}

// Pooled is the answer to effect.WatchPool: a transaction entered the pool at a time.
func (c *Core) Pooled(now time.Time, id block.ID, at time.Time) {
	if slices.Contains(c.txs, id) {
		c.reportPooled(c.self, id, at)
	}
	for _, o := range c.observers {
		if slices.Contains(o.txs, id) && !slices.ContainsFunc(o.pooled, func(p pooledTx) bool { return p.id == id }) {
			o.pooled = append(o.pooled, pooledTx{id, at})
			c.scheduleReport(now)
		}
	}
}

// takePooled returns the pooled transactions that have not been reported to the observer yet, and clears their list.
func (o *observer) takePooled(now time.Time) (out []message.Pooled) {
	for _, p := range o.pooled[:min(len(o.pooled), message.MaxWatchedTxs)] {
		out = append(out, message.Pooled{ShortTxID: message.ShortID(p.id), Ago: min(max(now.Sub(p.at), 0), message.MaxLatency)})
	}
	o.pooled = nil
	return out
}

// onPooled handles a neighbour's report of transactions in its pool.
func (c *Core) onPooled(now time.Time, from *neighbour, list []message.Pooled) {
	for _, p := range list {
		if i := slices.IndexFunc(c.txs, func(id block.ID) bool { return message.ShortID(id) == p.ShortTxID }); i >= 0 {
			c.reportPooled(from.id, c.txs[i], now.Add(-p.Ago-from.latency))
		}
	}
}

// reportPooled reports to the driver that a peer's pool has a transaction, unless it has done so before.
func (c *Core) reportPooled(peer wire.PeerID, id block.ID, at time.Time) {
	if slices.Contains(c.pools[id], peer) {
		return
	}
	c.pools[id] = append(c.pools[id], peer)
	c.effects.Add(effect.Observed{Pooled: []arrival.Pooled{{Peer: peer, Tx: id, At: at}}})
}
