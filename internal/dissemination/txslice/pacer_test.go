package txslice

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

func TestCopiesLeaveInNoBurstAndWithinOneDelay(t *testing.T) {
	for _, c := range []struct{ bytes, maxBurst int }{{3000, 7000}, {100_000, 210_000}} {
		m := newMesh(t)
		o := m.peers[origin]
		o.SendCopies(m.now, &message.Txs{Txs: []*block.Tx{m.tx(c.bytes)}, Pushed: true})

		copies := 0
		for at := m.now; !at.IsZero(); at = o.Deadline() {
			o.Tick(at)
			burst := 0
			for _, x := range o.Effects() {
				burst += len(x.To) * message.Size(x.Msg)
				copies += len(x.To)
			}
			if wait := at.Sub(m.now); burst > c.maxBurst || wait > delay {
				t.Errorf("%d bytes leave after %v", burst, wait.Round(time.Millisecond))
			}
		}
		if copies != len(m.ids)-1 {
			t.Errorf("%d copies of %d bytes have left", copies, c.bytes)
		}
	}
}
