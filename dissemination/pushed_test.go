package dissemination

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

func TestQueueOfPushedTxsIsBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		defer close(done)
		p, added := newPushedTxs(done), make(chan struct{}, 10)
		large := []*block.Tx{block.TxFields{Payload: make([]byte, 1_000_000)}.WithSignature(block.Signature{})}
		go func() {
			for range cap(added) {
				p.add(&receivedTxs{txs: large})
				added <- struct{}{}
			}
		}()
		if synctest.Wait(); len(added) != 2 {
			t.Errorf("the queue has taken %d MB, want 2", len(added))
		}
		if group, _ := p.next(t.Context(), time.Now().Add(time.Hour)); len(group) != 3 {
			t.Errorf("the group has %d MB, want 3", len(group))
		}
	})
}

func TestStaleLimitOutlastsAConnection(t *testing.T) {
	runHarness(t, func(d *harness) {
		list := d.txs(1)
		d.driver.inflow.stalePushLimit.spend("a", 2*laneBurst)
		d.driver.PeerDown("a")
		d.settle()
		d.receive("a", &message.Txs{Txs: list, Pushed: true})
		time.Sleep(2 * laneBurst) // virtual
		if d.pool.Has(list[0].ID()) {
			t.Error("the new connection has a new limit")
		}
		d.driver.PeerDown("b")
		if d.settle(); len(d.driver.inflow.stalePushLimit.list()) > 0 {
			t.Error("a paid debt takes memory")
		}
	})
}
