package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A subscription to arrivals goes to all neighbours whose version supports it, and their reports reach OnReported.
func TestArrivalSubscription(t *testing.T) {
	runHarness(t, func(d *harness) {
		var reported []arrival.Reported
		d.driver.cfg.OnReported = func(list []arrival.Reported, _ []arrival.Pooled) { reported = append(reported, list...) }
		d.driver.PeerUp("new", wire.Hello{Base: 1, VersionHigh: p2p.VersionObserve})
		if sent := find[*message.Observe](d.settle(), ""); len(sent) > 0 {
			t.Fatalf("sent %+v without a subscription", sent)
		}
		d.driver.WatchArrivals(true)
		sent := d.settle()
		subscriptions := find[*message.Observe](sent, "new")
		if len(subscriptions) != 1 || len(find[*message.Observe](sent, "")) != 1 {
			t.Fatalf("sent %+v, want one subscription, to the peer that supports it", sent)
		}
		d.receive("new", &message.Arrivals{Observer: subscriptions[0].Observer, List: []message.Arrived{{Height: 1, ShortBlockID: 5, Via: arrival.Push, Latency: time.Second}}})
		if len(reported) != 1 || reported[0].Peer != "new" || reported[0].Latency != time.Second {
			t.Errorf("reported %+v, want the arrival at the new peer", reported)
		}
		d.wantNoCharge()
		d.receive("a", &message.Arrivals{Observer: subscriptions[0].Observer, List: []message.Arrived{{Height: 1, ShortBlockID: 5, Via: arrival.Push}}})
		d.wantCharge("without a subscription")
	})
}

// A neighbour that subscribes gets reports of how blocks arrive here.
func TestArrivalReports(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.receive("b", &message.Observe{Observer: message.Follow(9, 1), Round: 1, Key: 9})
		txs := d.txs(1)
		d.pool.Offer(time.Now(), txs)
		b := d.block(txs)
		time.Sleep(20 * time.Millisecond) // virtual
		sent := d.receive("a", announce(b))
		time.Sleep(time.Second)
		reports := find[*message.Arrivals](append(sent, d.settle()...), "")
		if len(reports) != 1 || reports[0].Observer != message.Follow(9, 1) || len(reports[0].List) != 1 {
			t.Fatalf("sent %+v, want one arrival", reports)
		}
		want := message.Arrived{Height: 1, ShortBlockID: message.ShortID(b.ID()), Via: arrival.Push, From: message.ShortPeerID("a"), Latency: 20 * time.Millisecond}
		if got := reports[0].List[0]; got != want {
			t.Errorf("sent %+v, want %+v", got, want)
		}
	})
}

// Watched transactions are reported if they are in the pool, or as soon as they are.
func TestWatchedTxs(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		var reported []arrival.Pooled
		d.driver.cfg.OnReported = func(_ []arrival.Reported, list []arrival.Pooled) { reported = append(reported, list...) }
		d.push("a", txs[:1]...)
		d.driver.WatchTxs([]block.ID{txs[0].ID(), txs[1].ID()})
		d.settle()
		d.push("a", txs[1:]...)
		if len(reported) != 2 || reported[0].Tx != txs[0].ID() || reported[1].Tx != txs[1].ID() || reported[1].Peer != "self" || !reported[1].At.Equal(time.Now()) {
			t.Errorf("reported %+v, want the first two transactions", reported)
		}
		in := &Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}
		more := d.txs(5)[3:]
		d.driver.WatchTxs([]block.ID{more[0].ID(), more[1].ID()})
		d.settle()
		if _, err := in.Submit(d.t.Context(), more[:1]); err != nil {
			t.Fatal(err)
		}
		in.Offer(time.Now(), more[1:])
		if d.settle(); len(reported) != 4 {
			t.Errorf("reported %d further transactions, want the submitted and the offered one", len(reported)-2)
		}
	})
}
