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
	r := p.disk.newRequest()
	defer p.disk.warnIfFull(r)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disk.deductClaims(r, p.local)

	errs := make([]error, len(txs))
	var added []*entry
	for i, t := range txs {
		if p.known(t.ID()).Status != undecided {
			continue
		}
		errs[i] = p.admitInOrder(t, r)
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

// request is what the admission of a client's transaction needs to know about the earlier ones of the same call.
type request struct {
	full map[block.PublicKey]error // the senders for whose payload there was no room, with the reason

	diskRoom  int64 // what remains for further transactions
	flushed   int64 // journal.flushed before the room was measured: later batches may be missing from that
	lacksDisk bool  // claimDisk has refused a transaction
}

// admitInOrder returns why the pool refuses a client's transaction, or nil. A small payload must not overtake a large one
// that its client will submit again. The caller must hold mu.
func (p *Pool) admitInOrder(t *block.Tx, r *request) error {
	err := p.table.admit(t, "")
	if t.Kind != block.KindPayload {
		return err
	}

	if errors.Is(err, ErrFull) {
		r.full[t.Sender] = ErrFull
	}
	if errors.Is(err, ErrSenderFull) {
		r.full[t.Sender] = ErrSenderFull
	}
	if err != nil {
		return err
	}
	if reason := r.full[t.Sender]; reason != nil {
		return fmt.Errorf("transaction %s: %w: it has no room for an earlier transaction of this sender; try again after the next blocks",
			t.ID().Short(), reason)
	}
	return r.claimDisk(t)
}

// claimDisk takes a transaction's room on the disk, or returns an error. Changes of the rules and markers are few, and always fit.
func (r *request) claimDisk(t *block.Tx) error {
	needed := copiesOnDisk * recordSize(t)
	if t.Kind == block.KindPayload && needed > r.diskRoom {
		r.full[t.Sender] = errNoDisk
		r.lacksDisk = true
		return fmt.Errorf("transaction %s: %w: try again after the next blocks, or at another peer", t.ID().Short(), errNoDisk)
	}

	r.diskRoom -= needed
	return nil
}
