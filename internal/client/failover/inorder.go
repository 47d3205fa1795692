package failover

import (
	"context"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/client/apicall"
)

// CommitInOrder submits transactions that fit into one request, until each is committed or refused. For each it returns
// the last verdict, and the error that has ended its attempts.
//
// A retry also has the transactions that are pending. Otherwise the next peer could commit the later ones first.
func (p *Peers) CommitInOrder(ctx context.Context, txs []*block.Tx) ([]Verdict, []error) {
	s, all := p.newSubmission(txs, turn)
	open, err := s.commit(ctx, all)

	errs := make([]error, len(txs))
	for _, i := range open {
		errs[i] = err
	}
	return s.verdicts, errs
}

// commit implements CommitInOrder for some indexes, and returns those that it has given up.
func (s *submission) commit(ctx context.Context, open []int) ([]int, error) {
	for progressAt := time.Now(); ; {
		refused, err := s.send(ctx, open)
		if err != nil {
			return open, err
		}
		if len(refused) < len(open) {
			progressAt = time.Now()
		}

		open = slices.Concat(s.markPending(open), refused)
		slices.Sort(open)
		if len(open) == 0 || time.Since(progressAt) > s.tour.peers.patience {
			return open, nil
		}

		if len(refused) == 0 { // otherwise send has moved on
			s.tour.rotate() // the peer may be cut off from the orderers
		}
		if err := apicall.Sleep(ctx, BusyPause); err != nil {
			return open, err
		}
	}
}

// markPending returns the indexes whose transactions are in a pool. It puts them in doubt, which outlasts a later refusal.
func (s *submission) markPending(indexes []int) (pending []int) {
	for _, i := range indexes {
		v := &s.verdicts[i]
		if v.Status != apicall.StatusRefused && v.Status != apicall.StatusCommitted {
			v.InDoubt = true
			pending = append(pending, i)
		}
	}
	return pending
}
