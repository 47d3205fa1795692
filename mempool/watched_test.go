package mempool

import (
	"strings"
	"testing"
	"time"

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
		id, _ := p.Watch(height, Backlog{})
		watched := p.Watched()[0]
		filler := newTx('h', height, 1000, 0)
		p.from("honest", filler)
		if again, _ := p.Watch(height, Backlog{}); again != id {
			t.Fatalf("the watched transaction changes at height %d before it is committed", height)
		}
		got = append(got, names([]*block.Tx{watched}))
		p.Committed(t0, height, []*block.Tx{watched, filler})
	}
	if got, want := strings.Join(got, " "), "f0 v0 o0 f1 v1 f2 f3"; got != want {
		t.Errorf("the watched transactions are %q, want %q", got, want)
	}
}

// The sources fill a batch in turns, and it is watched until its last transaction is committed.
func TestBacklogIsWatchedInBatches(t *testing.T) {
	p := mustOpen(t, Config{})
	p.from("flood", parse(t, "f0 f1 f2 f3 f4")...)
	p.from("honest", parse(t, "v0 v1")...)
	backlog := Backlog{By: t0.Add(time.Hour), MaxCount: 4, MaxBytes: 1 << 20}
	id, _ := p.Watch(1, backlog)
	batch := p.Watched()
	if got, want := names(batch), "f0 v0 f1 v1"; got != want {
		t.Fatalf("the batch is %q, want %q", got, want)
	}
	p.Committed(t0, 1, batch[:3])
	if again, _ := p.Watch(2, backlog); again != id || names(p.Watched()) != "v1" {
		t.Errorf("after a part of the batch, %q is watched, want its rest under the same ID", names(p.Watched()))
	}
	p.Committed(t0, 2, batch[3:])
	if next, _ := p.Watch(3, backlog); next == id || names(p.Watched()) != "f2 f3 f4" {
		t.Errorf("the next batch is %q, want the remaining transactions under a new ID", names(p.Watched()))
	}
}
