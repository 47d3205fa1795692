package mempool

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
)

// Admits returns for each transaction why Submit would refuse it now, or nil. It counts the earlier ones as accepted, and adds none. If the pool
// is too full for one, it refuses the sender's later transactions too, since they may depend on their order. The refusals count in Stats.
func (p *Pool) Admits(txs []*block.Tx) []error {
	p.mu.Lock()
	defer p.mu.Unlock()
	errs, full := make([]error, len(txs)), map[block.PublicKey]bool{}
	var added []*entry
	for i, t := range txs {
		if p.known(t.ID()).Status != 0 {
			continue
		}
		if errs[i] = p.table.admit(t, ""); errs[i] == nil && full[t.Sender] {
			errs[i] = fmt.Errorf("transaction %s: %w: it has no room for an earlier transaction of this sender; try again after the next blocks", t.ID().Short(), ErrFull)
		}
		if errs[i] == nil {
			added = append(added, p.table.add(t, time.Time{}, ""))
			continue
		}
		full[t.Sender] = full[t.Sender] || errors.Is(errs[i], ErrFull)
		p.stats.Refused++
	}
	for _, e := range added {
		p.table.remove(e)
	}
	return errs
}
