package mempool

import (
	"strings"
	"testing"

	"grapevine/block"
)

// The leader includes only the watched transaction, and others of the victim's source, by which it determines the round-robin.
func TestSourcesTakeTurnsInBeingWatched(t *testing.T) {
	p := mustOpen(t, Config{})
	p.from("flood", parse(t, "f0 f1 f2 f3 f4")...)
	p.from("honest", parse(t, "v0 v1")...)
	p.from("other", parse(t, "o0")...)
	var got []string
	for height := uint64(1); height <= 7; height++ {
		watched, _ := p.Watched(height)
		filler := newTx('h', height, 1000, 0)
		p.from("honest", filler)
		if again, _ := p.Watched(height); again != watched {
			t.Fatalf("the watched transaction changes at height %d before it is committed", height)
		}
		got = append(got, names([]*block.Tx{watched}))
		p.Committed(t0, height, []*block.Tx{watched, filler})
	}
	if got, want := strings.Join(got, " "), "f0 v0 o0 f1 v1 f2 f3"; got != want {
		t.Errorf("the watched transactions are %q, want %q", got, want)
	}
}
