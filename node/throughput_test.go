package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/node"
)

func TestLargeEachPeerNamesTheBottleneckThatItSees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member, blockSize = 4, 64 << 10
		o, _ := bftOrderers()
		w := newNetworkConfigured(t, 5, o, func(_ int, c *node.Config) { c.Cutter.PreferredBytes = blockSize })
		defer w.stop()
		w.awaitReady()
		w.commit(member, w.tx("the first"), time.Minute)
		leader := w.producer()
		follower := (leader + 1) % 4
		want := func(peer int, series string, value float64) {
			t.Helper()
			if got := w.series(peer)[series]; got != value {
				t.Errorf("node %d has %s %v, want %v", peer, series, got, value)
			}
		}
		want(leader, "grapevine_block_limit_bytes", blockSize)
		want(follower, "grapevine_block_limit_bytes", 0)
		want(follower, "grapevine_orderer_round_timeout_seconds", 1)

		// A block holds one transaction, and takes more than 150 ms.
		defer slowWrites(50*time.Millisecond, 0)()
		load := w.loadAt(member)
		load.run(3*time.Second, 20*time.Millisecond, 40_000)
		want(leader, `grapevine_bottleneck{cause="block_size_setting"}`, 1)
		want(follower, `grapevine_bottleneck{cause="leader"}`, 1)
		want(member, `grapevine_bottleneck{cause="intake_throttle"}`, 1)

		w.waitFor(time.Minute, "no peer reports a bottleneck", func() bool {
			time.Sleep(time.Second) // virtual
			const none = `grapevine_bottleneck{cause="none"}`
			return w.series(leader)[none]+w.series(follower)[none]+w.series(member)[none] == 3
		})
	})
}
