package abci_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/internal/app/abci"
)

// The applications' own snapshots are turned off, as by a new configuration file. The peers prune nothing from then on.
func TestLargeAlertFiresIfTheApplicationStopsMakingSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, pruned)
		r, registry := w.add(), prometheus.NewRegistry()
		r.cfg.Registry = registry
		w.start(r)
		w.certifyNext()

		emptyList := func(int) []byte { return abci.ResultFrame(abci.ListRequest, 0) }
		for _, r := range w.replicas {
			r.sdk.SetFault(abci.ListRequest, emptyList)
		}
		for range 10 {
			w.snapshotNext()
		}

		families, err := registry.Gather()
		w.must(err)
		for _, f := range families {
			if got := f.Metric[0].GetGauge().GetValue(); f.GetName() == "grapevine_app_snapshot_uncertified_periods" && got < 2 {
				t.Errorf("after ten periods with blocks and without a snapshot, %s is %v", f.GetName(), got)
			}
		}
	})
}

// returnAfter stops a replica for some periods, and starts it when no peer has its next block.
func (w *network) returnAfter(periods int) *replica {
	r := w.replicas[orderers-1]
	w.kill(r)
	w.replicas = w.replicas[:orderers-1]
	for range periods {
		w.certifyNext()
	}
	w.awaitPruned()
	for _, other := range w.replicas { // so that no cache has the block
		w.kill(other)
		w.start(other)
	}
	w.start(r)
	return r
}

func TestLargeResetIsAdvisedAfterALongAbsence(t *testing.T) {
	for _, periods := range []int{2, 8} {
		t.Run(fmt.Sprint(periods, " periods"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newNetwork(t, pruned)
				r := w.returnAfter(periods)
				time.Sleep(2 * time.Minute)
				t.Logf("the peer is at height %d of %d", r.Tip().Height, w.height)

				w.awaitAdvice(r, "reset the application")
				r.sdk.Reset()
				w.wantState(r)
			})
		})
	}
}
