package node

import (
	"context"
	"fmt"
	"slices"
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
	// backlogInterval is how often a node updates its report, and at most how often it reads those of the orderers.
	backlogInterval = 200 * time.Millisecond
)

var errAppsOverloaded = fmt.Errorf(
	"%w: the applications of most orderers have more than %v of work waiting: submit the same bytes again in a second",
	dissemination.ErrBusy, backlog.Limit)

// backPressure drives package backlog. A node without an application only reads the reports, when clients submit.
type backPressure struct {
	*view
	pool *mempool.Pool
	last atomic.Pointer[orderersLoad] // nil: the reports have not been read yet
}

// orderersLoad is what the orderers' reports have said at one time.
type orderersLoad struct {
	at           time.Time
	isOverloaded bool
	executed     uint64 // see backlog.Overloaded
}

// run publishes this node's report, and tells its application's runner about those of the orderers.
func (b *backPressure) run(ctx context.Context, app *execution.Runner) error {
	published := ""
	for await(ctx, time.After(backlogInterval)) {
		if report := b.ownReport(app); report != published {
			if err := b.host.SetReservedTag(backlogTag, report); err != nil {
				return err
			}
			published = report
		}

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

// load returns what the orderers report.
func (b *backPressure) load() orderersLoad {
	if last := b.last.Load(); last != nil && time.Since(last.at) < backlogInterval {
		return *last
	}

	var orderers []wire.PeerID
	var reports []string
	for _, key := range b.rules().Orderers {
		peer := p2p.PeerIDFromKey(key)
		orderers = append(orderers, peer)
		reports = append(reports, b.host.Tags(peer)[backlogTag])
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
	b.last.Store(&load)
	return load
}

// wasOverloaded returns the last answer of load. It never waits.
func (b *backPressure) wasOverloaded() bool {
	last := b.last.Load()
	return last != nil && last.isOverloaded
}
