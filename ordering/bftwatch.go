package ordering

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/ordering/cutting"
	"grapevine/mempool"
)

// backlog returns which transactions are watched together: those that have waited for half a time-out. The batches of all orderers fit into
// half a block.
func (m *bftMember) backlog(now time.Time) mempool.Backlog {
	cut, parts := m.drafter.settings.clamped(m.rules.Limits), 2*len(m.rules.Orderers)
	return mempool.Backlog{
		By:       now.Add(-m.core.Timeout() / 2),
		MaxCount: cut.MaxTxs / parts,
		MaxBytes: min(cut.PreferredBytes/parts, bft.MaxWatchedBytes),
		MaxGas:   (m.rules.MaxBlockGas + uint64(parts) - 1) / uint64(parts), // rounded up, since zero means no limit
	}
}

// watchTurn returns bft.Set.Turn for a network's rules.
func watchTurn(r *chain.Rules) time.Duration {
	if r.MaxBlockGas == 0 {
		return r.MinBlockInterval
	}
	return max(r.MinBlockInterval, cutting.MaxDelay)
}

// handOverTxs sends the watched transactions to another orderer. The leader does not get those that it has proposed.
// The others do, since one of them has to propose them again if the leader fails.
func (m *bftMember) handOverTxs(to block.PublicKey) {
	txs := m.cfg.Pool.Watched()
	isLeader := to == m.core.Status().Leader
	for _, b := range m.proposed {
		if isLeader && b.Producer == to {
			isProposed := txIDs(b)
			txs = slices.DeleteFunc(txs, func(t *block.Tx) bool { return isProposed[t.ID()] })
		}
	}

	if len(txs) > 0 && m.cfg.HandOverTxs != nil {
		m.cfg.HandOverTxs(to, txs)
	}
}
