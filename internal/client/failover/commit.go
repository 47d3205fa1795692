package failover

import (
	"context"
	"errors"
	"slices"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/refusal"
)

const (
	// maxLookUps is the number of open calls up to which each looks its own transaction up. Beyond it they repeat their
	// submissions by ID, which share requests.
	maxLookUps = 32
	// shortWait is how long a submission waits for the commit if look-ups follow. Most transactions then need a single request.
	shortWait = time.Second
)

var errNoResult = errors.New("no peer has returned the result")

// Commit submits transactions that fit into one request, until each is executed or refused. For each it returns the
// verdict, and the error that has ended its attempts. Without an error, a transaction may still lack its height or its
// result: the caller then continues with AwaitOne and Result.
//
// A retry also has the transactions that are pending. Otherwise the next peer could commit the later ones first.
func (s *Slot) Commit(ctx context.Context, txs []*block.Tx) ([]Verdict, []error) {
	submission, all := s.peers.newSubmission(txs, turn)
	submission.tour.isCommit = true
	c := &commit{
		submission: submission,
		slot:       s,
		open:       all,
		taken:      make([]*apipb.TxVerdict, len(txs)),
		lacking:    make([]int, len(txs)),
		errs:       make([]error, len(txs)),
		since:      time.Now(),
	}

	err := c.run(ctx)
	for _, i := range c.open {
		c.giveUp(i, err)
	}
	return c.verdicts, c.errs
}

// commit is the state of one call of Commit.
type commit struct {
	*submission
	slot      *Slot
	open      []int     // indexes of the transactions to submit again
	since     time.Time // the patience counts from then
	overloads int       // how many answers in a row have refused everything for lack of capacity

	// By transaction:
	taken   []*apipb.TxVerdict // the most advanced verdict that was no refusal; nil: none
	lacking []int              // how many peers in a row will never have its result
	errs    []error
}

// run submits the open transactions until none is left, or the patience has ended.
func (c *commit) run(ctx context.Context) error {
	p := c.tour.peers
	for {
		c.wait = turn
		if c.prefersLookUp() {
			c.wait = shortWait
		}
		pauseFrom := time.Now()
		refused, err := c.send(ctx, c.open)
		if err != nil {
			return err
		}

		c.open = slices.DeleteFunc(c.open, func(i int) bool {
			_, isRetried := slices.BinarySearch(refused, i)
			return !isRetried && c.settle(i)
		})
		if slices.ContainsFunc(c.open, c.awaitsCapacity) {
			c.since = p.window.renew(c.since)
		}
		isStalled := !slices.ContainsFunc(c.open, c.isPending) && time.Since(c.since) >= p.patience
		if len(c.open) == 0 {
			return nil
		}
		if isStalled {
			p.window.dismissOverdue()
			return nil
		}

		if len(refused) > 0 {
			pauseFrom = time.Now()
		} else { // otherwise send has moved on
			c.tour.rotate() // the peer may be cut off from the orderers
		}
		if !c.backOffIfOverloaded(ctx) {
			return context.Cause(ctx)
		}
		if err := apicall.Sleep(ctx, BusyPause-time.Since(pauseFrom)); err != nil {
			return err
		}
	}
}

// prefersLookUp reports whether the call leaves a transaction to look-ups, once a peer has taken it.
func (c *commit) prefersLookUp() bool {
	return len(c.txs) == 1 && (!isSharable(c.txs[0]) || c.tour.peers.window.openCalls() <= maxLookUps)
}

// settle notes a verdict that is no temporary refusal, and reports whether the transaction needs no further submission.
func (c *commit) settle(i int) bool {
	p, v := c.tour.peers, &c.verdicts[i]
	if v.Status == apicall.StatusRefused {
		c.since = time.Now()
		c.giveUp(i, nil)
		return true
	}

	v.InDoubt = true // which outlasts a later refusal
	isPeerBehind := v.Height == 0 && c.taken[i].GetHeight() > 0
	if isPeerBehind {
		return false
	}
	if c.taken[i].GetHeight() == 0 {
		c.since = time.Now()
	}
	c.taken[i] = v.TxVerdict

	switch {
	case v.Height > 0 && (v.Result != nil || !p.HasApp()):
		c.since = time.Now()
		c.slot.Progress()
		return true
	case c.prefersLookUp():
		return true
	case len(c.txs) == 1 && !c.peerTakesIDs(): // only a look-up saves another upload
		return true
	case v.Height == 0:
		return v.Status == apicall.StatusCommitted // a release that does not wait gives the height only in a look-up
	case v.Execution == apicall.ExecutionPending:
		c.lacking[i] = 0
		return false
	}

	c.lacking[i]++
	if c.lacking[i] < len(p.nodes) {
		return false
	}
	c.giveUp(i, nil)
	return true
}

// giveUp ends the attempts at a transaction. A refusal or an error does not undo what a peer has reported before.
func (c *commit) giveUp(i int, err error) {
	c.errs[i] = err
	taken, v := c.taken[i], &c.verdicts[i]
	isExpired := v.GetCode() == string(refusal.Expired)

	switch {
	case taken.GetHeight() > 0:
		v.TxVerdict = taken
		if err == nil {
			c.errs[i] = errNoResult
		}
	case taken != nil && len(c.txs) == 1 && !isExpired:
		v.TxVerdict = taken // a full peer refuses even what it has, but answers a look-up
	}
}

// backOffIfOverloaded waits for room in the window, once every peer has refused all open transactions for lack of capacity.
// It reports whether the call continues.
func (c *commit) backOffIfOverloaded(ctx context.Context) bool {
	for _, i := range c.open {
		if c.taken[i] != nil || !isOverload(c.verdicts[i]) {
			c.overloads = 0
			return true
		}
	}

	c.overloads++
	if c.overloads < len(c.tour.peers.nodes) {
		return true
	}
	c.overloads = 0
	hasRoom := c.slot.backOff(ctx, c.since)
	if !hasRoom && ctx.Err() == nil {
		c.tour.peers.window.dismissOverdue()
	}
	c.since = c.tour.peers.window.renew(c.since)
	return hasRoom
}

func (c *commit) isPending(i int) bool {
	return c.verdicts[i].Status != apicall.StatusRefused && c.taken[i].GetHeight() == 0
}

// awaitsCapacity reports whether a transaction waits only for the work on others.
func (c *commit) awaitsCapacity(i int) bool {
	return isOverload(c.verdicts[i]) || c.verdicts[i].Execution == apicall.ExecutionPending
}

// isOverload reports whether a verdict is a refusal that the commits of other transactions cure.
func isOverload(v Verdict) bool {
	code := refusal.Code(v.GetCode())
	return code == refusal.Busy || code == refusal.PoolFull || code == refusal.SenderFull
}
