package membership

import (
	"testing"
	"time"

	"grapevine/block"
)

// When a peer rotates a neighbour, it dials the new one at once, and keeps the old connection for the duration drainFor.
func TestReplacedNeighbourIsDrained(t *testing.T) {
	c := known(40, func(cfg *Config) { cfg.FullMeshMax, cfg.Active, cfg.Drain = 10, 6, true })
	c.selectNeighbours(start)
	before := chosen(c, start, func(block.PublicKey) time.Duration { return time.Millisecond })
	now := start.Add(rotateEvery)
	c.selectNeighbours(now)
	list := c.Effects()
	if len(list) != 2 {
		t.Fatalf("effects %v, want a Drain and a Connect", list)
	}
	old, next := list[0].(Drain).Key, list[1].(Connect).Key
	if !before[old] || before[next] || !c.selection.due.Equal(now.Add(drainFor)) {
		t.Fatalf("%x is replaced by %x, and the next selection is at %v", old[:4], next[:4], c.selection.due)
	}
	if c.selectNeighbours(now.Add(drainFor - 1)); len(c.net.effects) > 0 {
		t.Fatalf("effects %v before the time", c.net.effects)
	}
	if c.selectNeighbours(now.Add(drainFor)); len(c.net.effects) != 1 || c.net.effects[0] != (Release{old}) {
		t.Errorf("effects %v, want the Release", c.net.effects)
	}
}
