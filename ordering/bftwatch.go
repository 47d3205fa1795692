package ordering

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/ordering/cutting"
	"grapevine/mempool"
)

// backlog returns which transactions are watched together: those that have waited for half a time-out. The batches of all orderers fit into
// half a block.
func (m *bftMember) backlog(now time.Time) mempool.Backlog {
	cut, parts := m.drafter.settings.clamped(m.rules.Limits), 2*len(m.rules.Orderers)
	return mempool.Backlog{By: now.Add(-m.core.Timeout() / 2), MaxCount: cut.MaxTxs / parts, MaxBytes: min(cut.PreferredBytes/parts, cutting.MaxWatchedBytes)}
}

// handOverTxs sends the watched transactions to another orderer, unless a proposal shows that the leader has included them.
func (m *bftMember) handOverTxs(to block.PublicKey) {
	leader, proposed := m.core.Status().Leader, map[block.ID]bool{}
	for _, b := range m.proposed {
		if b.Producer == leader {
			for _, t := range b.Txs {
				proposed[t.ID()] = true
			}
		}
	}
	txs := slices.DeleteFunc(m.cfg.Pool.Watched(), func(t *block.Tx) bool { return proposed[t.ID()] })
	if len(txs) > 0 && m.cfg.HandOverTxs != nil {
		m.cfg.HandOverTxs(to, txs)
	}
}
