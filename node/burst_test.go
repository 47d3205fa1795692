package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
)

// 10,000 transactions of 1 kB are submitted at once to one of ten peers. With its default settings GossipSub drops most of such a
// burst, and reports no error.
func TestSoakBurst(t *testing.T) {
	const n = 10_000
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 10, nil)
		defer w.stop()
		const each = 500
		payload := make([]byte, 1000)
		all := make([]*block.Tx, 0, n)
		for range n {
			copy(payload, fmt.Sprint(len(all)))
			all = append(all, w.tx(string(payload)))
		}
		for i := 0; i < n; i += each {
			w.submit(3, all[i:i+each]...)
		}
		took := w.waitFor(3*time.Minute, "all nodes have committed every transaction", func() bool {
			for _, nd := range w.nodes {
				if count, _ := nd.Pending(); count > 0 {
					return false
				}
			}
			return w.committedEverywhere(all)
		})
		w.logMetrics("grapevine_message_bytes_total", "grapevine_p2p_pubsub_messages_total", "grapevine_p2p_pubsub_bytes_total", "grapevine_p2p_drops_total", "grapevine_protocol_events_total")
		t.Logf("%d transactions of 1 kB were committed at all ten peers after %v", n, took)
	})
}
