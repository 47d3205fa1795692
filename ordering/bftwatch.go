package ordering

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/cutting"
	"grapevine/mempool"
)

// backlog returns which transactions are watched together.
func (m *bftMember) backlog(now time.Time) mempool.Backlog {
	full := m.drafter.settings.clamped(m.rules.Limits)
	return mempool.Backlog(m.core.NextBatch(now, full.MaxTxs, full.PreferredBytes, m.rules.MaxBlockGas))
}

// watchTurn returns bft.Set.Turn for a network's rules.
func watchTurn(r *chain.Rules) time.Duration {
	if r.MaxBlockGas == 0 {
		return r.MinBlockInterval
	}
	return max(r.MinBlockInterval, cutting.MaxDelay)
}

// handOverTxs sends the watched transactions to another orderer.
func (m *bftMember) handOverTxs(to block.PublicKey) {
	txs := m.cfg.Pool.Watched()
	for _, b := range m.proposed {
		if m.core.HandOverOmits(to, b.Producer) {
			isProposed := txIDs(b)
			txs = slices.DeleteFunc(txs, func(t *block.Tx) bool { return isProposed[t.ID()] })
		}
	}

	if len(txs) > 0 && m.cfg.HandOverTxs != nil {
		m.cfg.HandOverTxs(to, txs)
	}
}
