package cutting

import (
	"testing"
	"time"
)

func TestBlocksGrowWhilePeersKeepUp(t *testing.T) {
	full, largest := Size{2000, 1 << 20}, Size{10_000, 4 << 20}
	var c Core
	now := time.Unix(1e9, 0)
	for tip, step := range []struct {
		confirmed uint64
		want      Size
	}{
		{0, full},
		{1, Size{4000, 2 << 20}},
		{2, Size{8000, 4 << 20}},
		{2, largest}, // peers may still work on one block of any size
		{2, full},
		{5, Size{4000, 2 << 20}},
	} {
		now = now.Add(maxSoloHold)
		d := c.Decide(now, Pending{Txs: 50_000, Bytes: 50 << 20, Full: true}, Network{Neighbours: 3, Confirmed: step.confirmed})
		got := c.Limit(full, largest)
		if !d.Cut || got != step.want {
			t.Fatalf("block %d: %+v with the limit %v, want %v", tip+1, d, got, step.want)
		}
		if c.PeersLag() != (tip == 4) {
			t.Errorf("block %d: peers lag: %v", tip+1, c.PeersLag())
		}
		c.Cut(now, uint64(tip+1), got.Txs, got.Bytes)
	}
}

func TestPeersDoNotLagBeforeTheyCanHaveTheSeal(t *testing.T) {
	n := Network{Neighbours: 3, RoundTrip: 100 * time.Millisecond, Sealed: true}
	var c Core
	now := time.Unix(1e9, 0)
	c.Cut(now, 1, 1000, 4<<20)
	c.Cut(now.Add(150*time.Millisecond), 2, 1000, 4<<20)
	if d := c.Decide(now.Add(300*time.Millisecond), Pending{Txs: 1000, Full: true}, n); !d.Cut {
		t.Errorf("the third block waits: %+v", d)
	}
}

func TestGrowthOutlastsOneSmallBlockButNotMany(t *testing.T) {
	full, largest := Size{2000, 1 << 20}, Size{10_000, 4 << 20}
	var g Growth
	g.Cut(largest)

	g.Cut(Size{1, 250})
	if got := g.Limit(full, largest); got != largest {
		t.Errorf("after one small block the limit is %v", got)
	}

	for range 10 {
		g.Cut(Size{1, 250})
	}
	if got := g.Limit(full, largest); got != full {
		t.Errorf("after many small blocks the limit is %v", got)
	}
}
