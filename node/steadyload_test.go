package node_test

import (
	"slices"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/internal/files/diskwatch"
	"grapevine/mempool"
)

// steadyLoad submits transactions to one node, and measures how long they take until that node has committed them.
type steadyLoad struct {
	w       *testNetwork
	at      int
	height  uint64
	waiting map[block.ID]time.Time
	all     []*block.Tx
}

// loadResult describes one period of a steadyLoad.
type loadResult struct {
	blocks, bytes, refused, waiting int
	median, longest                 time.Duration // longest includes the transactions that still wait
}

func (w *testNetwork) loadAt(i int) *steadyLoad {
	return &steadyLoad{w: w, at: i, height: w.nodes[i].Tip().Height, waiting: map[block.ID]time.Time{}}
}

// run submits a payload of a size at each interval.
func (l *steadyLoad) run(d, interval time.Duration, size int) (r loadResult) {
	n, delays := l.w.nodes[l.at], []time.Duration{0}
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(interval) {
		txs := l.w.floodTx(int(l.w.nonce%16), size)
		if v, err := n.Submit(l.w.t.Context(), txs); err == nil && v[0].Status == mempool.Accepted {
			l.waiting[txs[0].ID()], l.all = time.Now(), append(l.all, txs[0])
		} else {
			r.refused++
		}
		for ; l.height < n.Tip().Height; l.height++ {
			b, err := n.Block(l.height + 1)
			if err != nil {
				l.w.t.Fatal(err)
			}
			r.blocks, r.bytes = r.blocks+1, r.bytes+int(b.BodySize)
			for _, id := range b.TxIDs() {
				if since, ok := l.waiting[id]; ok {
					delays = append(delays, time.Since(since))
					delete(l.waiting, id)
				}
			}
		}
	}
	slices.Sort(delays)
	r.median, r.longest, r.waiting = delays[len(delays)/2], delays[len(delays)-1], len(l.waiting)
	for _, since := range l.waiting {
		r.longest = max(r.longest, time.Since(since))
	}
	return r
}

// slowWrites delays each write to the vote logs and to the ledgers, until the result is called.
func slowWrites(votes, ledger time.Duration) (end func()) {
	slow := func(path string) {
		switch {
		case strings.HasSuffix(path, "orderer.wal"):
			time.Sleep(votes / 2) // a write has two watched steps
		case strings.Contains(path, "/ledger"):
			time.Sleep(ledger) // twice for each block
		}
	}
	diskwatch.Hook.Store(&slow)
	return func() { diskwatch.Hook.Store(nil) }
}

// leaderChanges returns how often an orderer has entered another round.
func (w *testNetwork) leaderChanges(i int) (sum uint64) {
	for _, count := range w.nodes[i].ReplicaStatus().BFT.Changes {
		sum += count
	}
	return sum
}
