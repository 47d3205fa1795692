package mempool

import (
	"time"

	"grapevine/block"
	"grapevine/internal/ordering/gas"
)

// gasMeter counts the gas of a selection. The zero value has no limit, and reads no payload.
type gasMeter struct {
	limit uint64
	used  uint64 // at most limit
}

// cost returns the gas that a transaction takes. One that exceeds the limit takes all of it, and so still gets a block:
// a peer may have acknowledged it before the limit was lowered.
func (m *gasMeter) cost(t *block.Tx) uint64 {
	if m.limit == 0 {
		return 0
	}
	return min(gas.Limit(t), m.limit)
}

func (m *gasMeter) fits(t *block.Tx) bool { return m.cost(t) <= m.limit-m.used }
func (m *gasMeter) add(t *block.Tx)       { m.used += m.cost(t) }

// ExceedsMaxGas reports whether the available transactions need more gas than one block has. Unless by is zero, it counts
// only those that were received by that time.
func (p *Pool) ExceedsMaxGas(by time.Time) bool {
	meter := gasMeter{limit: p.cfg.CurrentMaxGas()}
	if meter.limit == 0 {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for e := range p.table.allAvailable() {
		if !by.IsZero() && e.receivedAt.After(by) {
			break
		}
		if !meter.fits(e.tx) {
			return true
		}
		meter.add(e.tx)
	}
	return false
}

// weight returns what a transaction costs its source in the round-robin: its share of the block's gas, bytes or places,
// whichever is the largest (Ghodsi et al., "Dominant Resource Fairness", 2011). Without a limit of gas it is zero, so
// that the sources simply alternate.
func (s *selection) weight(t *block.Tx) float64 {
	if s.gas.limit == 0 {
		return 0
	}

	ofGas := float64(s.gas.cost(t)) / float64(s.gas.limit)
	ofBytes := float64(t.Size()) / float64(s.preferredBytes)
	return max(ofGas, ofBytes, 1/float64(s.maxCount))
}
