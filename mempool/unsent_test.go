package mempool

import (
	"testing"
	"time"

	"grapevine/block"
)

// A block leaves out the transactions of this node's clients that its links have not sent, unless it would be empty.
func TestSelectLeavesOutUnsentTransactions(t *testing.T) {
	for _, c := range []struct {
		own, others string
		unsent      int // transactions
		want        string
	}{
		{"a0 a1 a2", "b0", 0, "a0 b0 a1 a2"},
		{"a0 a1 a2", "b0", 2, "a0 b0"},
		{"a0 a1 a2", "b0", 9, "b0"},
		{"a0 a1 a2", "", 9, "a0"},
	} {
		p := mustOpen(t, Config{Unsent: func() int { return c.unsent * block.TxOverhead }})
		if _, err := p.Submit(t0, parse(t, c.own)); err != nil {
			t.Fatal(err)
		}
		p.from("neighbour", parse(t, c.others)...)
		if got := names(p.Select(time.Time{}, 1, 10, 1<<20, 1<<20)); got != c.want {
			t.Errorf("with %d unsent the block is %q, want %q", c.unsent, got, c.want)
		}
	}
}
