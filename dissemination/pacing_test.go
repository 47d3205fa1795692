package dissemination

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
)

func TestOrdererLearnsWhatItsNeighboursHave(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.inLoop(func(l *loop, _ time.Time) { l.isOrderer = true })
		if err := d.driver.Propose(d.t.Context(), d.block(d.txs(1))); err != nil {
			t.Fatal(err)
		}
		d.settle()
		peers := d.driver.Peers()
		changed := peers.Changed()
		peers.Poll()
		if polls := find[*message.Pull](d.settle(), ""); len(polls) != 3 {
			t.Errorf("%d polls, want one for each neighbour", len(polls))
		}
		d.receive("a", &message.Tip{Height: 1})
		if n := peers.Network(); n.Neighbours != 3 || n.Confirmed != 0 {
			t.Errorf("after one answer the view is %+v", n)
		}
		d.receive("b", &message.Tip{Height: 1})
		select {
		case <-changed:
		default:
			t.Error("the orderer is not woken")
		}
		if n := peers.Network(); n.Confirmed != 1 {
			t.Errorf("after two answers the view is %+v", n)
		}
	})
}
