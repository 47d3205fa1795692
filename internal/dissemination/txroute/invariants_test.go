package txroute

import (
	"strings"
	"testing"
	"time"

	"grapevine/internal/dissemination/txorder"
	"grapevine/internal/test/testkit"
)

func TestCorruptStateBreaksAnInvariant(t *testing.T) {
	for name, corrupt := range map[string]func(*Core, *flight){
		"neighboursAreIndexed":   func(c *Core, _ *flight) { delete(c.table.byID, "c") },
		"routesAreShortest":      func(c *Core, _ *flight) { c.table.orderers[0].hop = c.table.byID["c"] },
		"flightsAreIndexed":      func(_ *Core, f *flight) { f.place++ },
		"flightsWaitOrExpire":    func(_ *Core, f *flight) { f.list = nil },
		"usageIsSummed":          func(_ *Core, f *flight) { f.cost++ },
		"windowBytesAreSummed":   func(c *Core, _ *flight) { c.backlog.windowBytes++ },
		"finishedBacklogIsEmpty": func(c *Core, f *flight) { c.backlog.waitUntil = f.at },
		"oldestDepartureIsKnown": func(c *Core, f *flight) { c.backlog.oldestLeft = f.at },
		"ownTxsHaveADeadline":    func(c *Core, _ *flight) { c.isIdle, c.retries.dueAt = false, time.Time{} },
		"onlyBatchesAreHeld":     func(c *Core, f *flight) { c.heldSince = f.at },
	} {
		o := newMeshOrigin("")
		f := &flight{Key: txorder.KeyOf(testTx(1, 100)), at: o.now, from: account{peer: "c"}, size: 100, cost: minCost}
		o.flights.add(f)
		testkit.NoError(t, o.CheckInvariants())

		corrupt(o.Core, f)
		if err := o.CheckInvariants(); err == nil || !strings.Contains(err.Error(), "txroute."+name) {
			t.Errorf("the error is %v, want one that names %s", err, name)
		}
	}
}
