package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
	"grapevine/node"
)

// stamped has the right hashes, and puts its own stamp into each result.
type stamped struct {
	*testapp.App
	stamp byte
}

func (s stamped) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	out, err := s.App.Execute(ctx, b)
	for i := range out.Results {
		out.Results[i].Data = []byte{s.stamp}
	}
	return out, err
}

func newStampedNetwork(t *testing.T, stamps string) *testNetwork {
	w, _ := newAppNetwork(t, len(stamps), func(i int, c *node.Config) { c.App = stamped{c.App.(*testapp.App), stamps[i]} })
	return w
}

func TestLargeReplicasWithEqualHashesKeepServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStampedNetwork(t, "abcd")
		defer w.stop()
		w.commit(1, w.tx("stamped"), time.Second)
		time.Sleep(10 * time.Second)

		for i, n := range w.nodes {
			_, _, err := n.Query(t.Context(), app.Query{}, 1)
			differing := w.series(i)["grapevine_app_differing_members"]
			if err != nil || n.Ready() != nil || differing != 3 {
				t.Errorf("node %d knows of %v differing members: %v, %v", i, differing, err, n.Ready())
			}
		}
		w.commit(1, w.tx("later"), time.Second)
	})
}

// The others' claims name different heights, so they do not show that the others agree.
func TestLargeOtherResultsAreOutvotedOnABusyChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStampedNetwork(t, "aaba")
		defer w.stop()
		w.waitFor(15*time.Second, "node 2 is not ready", func() bool {
			w.submit(1, w.tx("load"))
			time.Sleep(100 * time.Millisecond)
			return w.nodes[2].Ready() != nil
		})
		w.awaitProblem(2, time.Second, "reset the application")
	})
}

func TestLargeNoResetIsAdvisedWithoutABetterReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 3, nil)
		defer w.stop()
		apps[1].Diverge(1)
		apps[2].Diverge(2)
		w.commit(0, w.tx("first"), time.Second)
		w.commit(0, w.tx("second"), time.Second)
		time.Sleep(10 * time.Second)

		for _, i := range []int{1, 2} { // nobody outvotes the only orderer of an open network
			if problem := fmt.Sprint(w.nodes[i].Ready()); !strings.Contains(problem, "keep its state") || strings.Contains(problem, "reset") {
				t.Errorf("node %d reports: %s", i, problem)
			}
		}
	})
}

func TestLargeNoResetIsAdvisedAfterPruning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 3, func(_ int, c *node.Config) { c.Keep = ledger.Keep{Blocks: 2} })
		defer w.stop()
		apps[2].Diverge(4)
		for range 4 {
			w.commit(0, w.tx("block"), time.Second)
		}
		w.awaitProblem(2, time.Minute, "cannot rebuild it")
	})
}
