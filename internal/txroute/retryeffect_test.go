package txroute

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// Three transactions are overdue, and two blocks are appended together. The driver encodes effects in another goroutine, and so
// after both. A nil transaction ends the process there.
func TestCommitDoesNotChangeARetryThatIsNotSentYet(t *testing.T) {
	n := newNet(t, "ab", "bA")
	a := n.peers["a"]
	n.censors = true
	list := []*block.Tx{testTx(0, 50), testTx(1, 50), testTx(2, 50)}
	a.cfg.Pending = func() []*block.Tx { return list }
	a.Submit(n.now, list)
	n.run(5 * time.Second)
	a.Committed(n.now, "A", 1, list[:1])
	a.Committed(n.now, "A", 2, list[1:2])
	for _, x := range a.Effects() {
		if m, ok := x.(Send).Msg.(*message.Txs); ok && slices.Contains(m.Txs, nil) {
			t.Error("a retry has a nil transaction, on which message.Encode panics")
		}
	}
}
