package node

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/dissemination"
	"grapevine/internal/app/backlog"
	"grapevine/internal/app/execution"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

const (
	// backlogTag is the key of the tag with an overloaded orderer's report.
	backlogTag = p2p.ReservedTagPrefix + "backlog"
	// allowanceTag is the key of the tag with an orderer's allowance.
	allowanceTag = p2p.ReservedTagPrefix + "allowance"
	// allowanceTimeout is how long a piece waits for the budget, which refills twice in that time.
	allowanceTimeout = 2 * backlog.Limit
	// backlogInterval is how often a node updates its report, and at most how often it reads those of the orderers.
	backlogInterval = 200 * time.Millisecond
)

var errAppsOverloaded = fmt.Errorf(
	"%w: the applications of most orderers have more than %v of work waiting: submit the same bytes again in a second",
	dissemination.ErrBusy, backlog.Limit)

var errAllowanceSpent = fmt.Errorf(
	"%w: its clients submit faster than the orderers' applications have executed so far: submit the same bytes again in a second",
	dissemination.ErrBusy)

// backPressure drives package backlog. A node without an application only reads the reports, when clients submit.
type backPressure struct {
	*view
	pool *mempool.Pool
	last atomic.Pointer[orderersLoad] // nil: the reports have not been read yet

	isOutage atomic.Bool // no block comes that would renew the allowance

	mu     sync.Mutex
	budget backlog.Budget // guarded by mu
}

// orderersLoad is what the orderers' reports have said at one time.
type orderersLoad struct {
	at           time.Time
	isOverloaded bool
	executed     uint64 // see backlog.Overloaded
	isLimited    bool
	allowance    int // see backlog.Allowance
}

// run publishes this node's report, and tells its application's runner about those of the orderers.
func (b *backPressure) run(ctx context.Context, app *execution.Runner) error {
	published := map[string]string{}
	for await(ctx, time.After(backlogInterval)) {
		tags := map[string]string{backlogTag: b.ownReport(app), allowanceTag: b.ownAllowance(app)}
		for key, value := range tags {
			if value == published[key] {
				continue
			}
			if err := b.host.SetReservedTag(key, value); err != nil {
				return err
			}
		}
		published = tags

		if load := b.load(); load.isOverloaded {
			app.OrderersOverloaded(load.executed)
		}
	}
	return nil
}

func (b *backPressure) ownReport(app *execution.Runner) string {
	// A single orderer is a majority, but its hung application must not stop the other replicas.
	hangsAlone := len(b.rules().Orderers) == 1 && app.IsHanging()
	pending, _, _ := b.pool.Pending()
	if !b.isOrderer() || hangsAlone || !app.IsOverloaded(pending) {
		return ""
	}
	return backlog.Report(app.Status().Height)
}

func (b *backPressure) ownAllowance(app *execution.Runner) string {
	txs, isKnown := app.Allowance()
	if !isKnown || !b.isOrderer() {
		return ""
	}
	return strconv.Itoa(txs)
}

// awaitBudget waits until this node may accept a number of payloads, or the orderers are overloaded. It returns how much
// of the budget it has spent, also with an error. Large pieces gather it bit by bit, so that small ones cannot starve them.
func (b *backPressure) awaitBudget(ctx context.Context, txs int) (spent int, _ error) {
	deadline := time.Now().Add(allowanceTimeout)
	for {
		load := b.load()
		if !load.isLimited || load.isOverloaded { // an overload is refused later, except for pending transactions
			return spent, nil
		}
		if b.isOutage.Load() {
			return spent, nil
		}

		b.mu.Lock()
		spent += b.budget.Take(time.Now(), load.allowance, txs-spent)
		b.mu.Unlock()

		switch {
		case spent == txs:
			return spent, nil
		case time.Now().After(deadline):
			return spent, errAllowanceSpent
		case !await(ctx, time.After(backlogInterval)):
			return spent, ctx.Err()
		}
	}
}

// settle refunds what awaitBudget has spent on transactions that were not accepted.
func (b *backPressure) settle(spent int, verdicts []mempool.Verdict) {
	for _, v := range verdicts {
		if v.Status == mempool.Accepted {
			spent--
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.budget.Refund(max(spent, 0))
}

// load returns what the orderers report.
func (b *backPressure) load() orderersLoad {
	if last := b.last.Load(); last != nil && time.Since(last.at) < backlogInterval {
		return *last
	}

	var orderers []wire.PeerID
	var reports, allowances []string
	for _, key := range b.rules().Orderers {
		peer := p2p.PeerIDFromKey(key)
		orderers = append(orderers, peer)
		tags := b.host.Tags(peer)
		reports = append(reports, tags[backlogTag])
		allowances = append(allowances, tags[allowanceTag])
	}

	// Tags outlive their owner. The list of members is costly, so it is read only if it can change the answer.
	if _, isOverloaded := backlog.Overloaded(reports); isOverloaded {
		for _, m := range b.host.Members() {
			isGone := m.State == membership.Dead.String() || m.State == membership.Left.String()
			if i := slices.Index(orderers, m.Peer); i >= 0 && isGone {
				reports[i] = ""
			}
		}
	}

	load := orderersLoad{at: time.Now()}
	load.executed, load.isOverloaded = backlog.Overloaded(reports)
	load.allowance, load.isLimited = backlog.Allowance(allowances)
	b.last.Store(&load)
	return load
}

// wasOverloaded returns the last answer of load. It never waits.
func (b *backPressure) wasOverloaded() bool {
	last := b.last.Load()
	return last != nil && last.isOverloaded
}
