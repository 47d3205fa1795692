package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/node"
)

// withSlowDisks runs a test on four correct orderers with the default settings.
func withSlowDisks(t *testing.T, votes, ledger time.Duration, test func(*testing.T, *steadyLoad)) {
	synctest.Test(t, func(t *testing.T) {
		o, order := bftOrderers()
		w := newNetworkConfigured(t, 4, o, func(int, *node.Config) {})
		defer w.stop()
		w.awaitReady()
		time.Sleep(10 * time.Second) // virtual
		w.commit(0, w.tx("the first"), time.Minute)

		defer slowWrites(votes, ledger)()
		test(t, w.loadAt(order[3]))
	})
}

// A write to a vote log takes 250 ms, so that a block of any size takes 0.8 s. The links carry ten times the load of 600 kB/s.
func TestSoakBFTKeepsItsBlockSizeOnSlowDisks(t *testing.T) {
	withSlowDisks(t, 250*time.Millisecond, 0, func(t *testing.T, l *steadyLoad) {
		l.run(10*time.Second, 100*time.Millisecond, 60_000)
		r := l.run(10*time.Second, 100*time.Millisecond, 60_000)
		t.Logf("%d kB/s in blocks of %d kB; the median delay is %v", r.bytes/10_000, r.bytes/1000/max(r.blocks, 1), r.median)
		if r.bytes < 5_000_000 {
			t.Error("the chain carries less than 500 kB/s")
		}
	})
}

// The ledgers are slow, and the vote logs are not. After a minute the time-out must have adapted.
func TestSoakBFTLearnsSlowLedgers(t *testing.T) {
	withSlowDisks(t, 0, time.Second, func(t *testing.T, l *steadyLoad) {
		l.run(time.Minute, 250*time.Millisecond, 100)
		before := l.w.leaderChanges(l.at)
		r := l.run(30*time.Second, 250*time.Millisecond, 100)
		changes := l.w.leaderChanges(l.at) - before
		t.Logf("%d changes of the leader in %d blocks", changes, r.blocks)
		if changes > 1 {
			t.Error("correct leaders are still replaced")
		}
	})
}
