package dissemination

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

func TestMalformedMessagesAreCharged(t *testing.T) {
	runHarness(t, func(d *harness) {
		for lane := wire.Blocks; lane < wire.NumLanes; lane++ {
			d.driver.Receive("a", lane, []byte("no message of ours"))
			d.wantCharge("malformed")
		}
	})
}

// Goroutines that wait for room in the loop's queue continue after the loop's end. Otherwise Run would wait for the
// committer for ever, and the host for its readers.
func TestPostAfterLoopEnded(t *testing.T) {
	runHarness(t, func(d *harness) {
		idle := New(Config{Self: "other", Ledger: d.ledger, Pool: d.pool, Host: d})
		ctx, cancel := context.WithCancel(d.t.Context())
		cancel()
		if err := idle.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Fatalf("the loop ended with %v", err)
		}
		for range 2 * maxQueuedEvents {
			idle.PeerDown("a")
		}
	})
}

// Metrics can be gathered before the driver runs, and if it never does.
func TestMetricsBeforeTheLoopRuns(t *testing.T) {
	runHarness(t, func(d *harness) {
		registry := prometheus.NewRegistry()
		New(Config{Self: "other", Ledger: d.ledger, Pool: d.pool, Host: d, Registerer: registry})
		if _, err := registry.Gather(); err != nil {
			t.Error(err)
		}
	})
}

// Bytes of transactions that arrive twice are counted: prefilled although the pool has them, in a reply although gossip
// was faster, or in a reply to a request that has timed out.
func TestDuplicateBytesAreCounted(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		d.pool.Offer(time.Now(), txs[:1])
		b := d.block(txs)
		f := find[*message.Fetch](d.receive("a", announce(b, 0)), "a")[0]
		d.pool.Offer(time.Now(), txs[1:2])
		d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{1, 2}, Txs: txs[1:3]})
		d.receive("b", announce(b, 2))
		d.receive("b", &message.FetchReply{RequestID: 99, Block: b.ID(), Indexes: []uint32{1}, Txs: txs[1:2]})
		d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{3}, Txs: txs[3:]})
		fact := <-d.accepted
		if want := 4 * txs[0].Size(); fact.DuplicateBytes != want || fact.Bytes != want || fact.Waste() != 1 {
			t.Errorf("%d duplicate bytes for a block of %d, %.2f bodies: want %d, one body", fact.DuplicateBytes, fact.Bytes, fact.Waste(), want)
		}
	})
}

// Messages between orderers are passed on unchanged. Their recipient decides which are invalid.
func TestOrderingMessages(t *testing.T) {
	runHarness(t, func(d *harness) {
		if !d.driver.SendOrdering("b", []byte("vote")) {
			t.Error("the message to b was not queued")
		}
		if received := find[*message.Ordering](d.settle(), "b"); len(received) != 1 || string(received[0].Data) != "vote" {
			t.Errorf("b gets %+v, want the vote", received)
		}
		d.receive("a", &message.Ordering{Data: []byte("vote")}) // this peer is no orderer
		if len(d.charges) != 0 {
			t.Errorf("charged: %s", <-d.charges)
		}
		d.driver.cfg.OnOrdering = func(from wire.PeerID, msg []byte) error {
			return fmt.Errorf("%s is no orderer, and sends %s", from, msg)
		}
		d.receive("a", &message.Ordering{Data: []byte("vote")})
		if len(d.charges) != 1 {
			t.Error("a peer that is no orderer was not charged")
		}
	})
}
