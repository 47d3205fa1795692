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

	errs := make([]error, len(txs))
	full := fullSenders{}
	var added []*entry
	for i, t := range txs {
		if p.known(t.ID()).Status != undecided {
			continue
		}
		errs[i] = p.admitInOrder(t, full)
		if errs[i] != nil {
			p.stats.Refused++
			continue
		}
		added = append(added, p.table.add(t, time.Time{}, ""))
	}

	for _, e := range added {
		p.table.remove(e)
	}
	return errs
}

// fullSenders has the senders of a request for whose payload the pool has had no room.
type fullSenders map[block.PublicKey]bool

// admitInOrder returns why the pool refuses a client's transaction, or nil. A small payload must not overtake a large one
// that its client will submit again. The caller must hold mu.
func (p *Pool) admitInOrder(t *block.Tx, full fullSenders) error {
	err := p.table.admit(t, "")
	if t.Kind != block.KindPayload {
		return err
	}

	if errors.Is(err, ErrFull) {
		full[t.Sender] = true
	}
	if err == nil && full[t.Sender] {
		return fmt.Errorf("transaction %s: %w: it has no room for an earlier transaction of this sender; try again after the next blocks", t.ID().Short(), ErrFull)
	}
	return err
}
