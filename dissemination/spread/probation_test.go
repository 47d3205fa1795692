package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// proposeCold makes the producer send a small cold block at the second of its height. It returns the block, and how many leaves
// each relay has acknowledged.
func proposeCold(t *testing.T, s *Spreader, height int) (*entry, map[wire.PeerID]int) {
	d := described(t, uint64(height), 40_000)
	s.Proposed(at(1000*height), d, Unpooled{Symbols: d.BodyCode.Data})
	by, _, _ := sentAll(s, time.Duration(height)*time.Second, 2*time.Millisecond)
	return s.entry(d.ID), by
}

// leavesOf returns the leaves that a relay was sent.
func leavesOf(b *entry, relay wire.PeerID) (runs []message.Run) {
	for leaf, state := range b.source.body.leaves {
		if state.relay == relay {
			runs = appendRun(runs, leaf)
		}
	}
	return runs
}

// A new neighbour relays only a probe until an earlier one has received it. Its own word and that of other new ones do not count.
func TestNewRelaysAreProbed(t *testing.T) {
	s := open(producer, 4)
	proposeCold(t, s, 1)
	s.PeerUp(at(1500), "new")
	s.PeerUp(at(1500), "friend")
	b, by := proposeCold(t, s, 2)
	if by["new"] != 1 {
		t.Fatalf("the new neighbour relays %d leaves, want a probe", by["new"])
	}
	for _, p := range []wire.PeerID{"new", "friend"} {
		s.OnBlockComplete(at(2100), p, &message.BlockComplete{ShortBlockID: b.block.ShortID()})
	}
	s.OnBlockComplete(at(2100), "p00", &message.BlockComplete{ShortBlockID: b.block.ShortID(), Outstanding: leavesOf(b, "new")})
	if _, by := proposeCold(t, s, 3); by["new"] != 1 || by["friend"] < 2 {
		t.Errorf("the leaves go to %v: want a probe for the one that has withheld its probe, and a share for the other", by)
	}
}

func TestRelaysWhoseLeavesReachNobodyAreDoubted(t *testing.T) {
	for name, c := range map[string]struct {
		lacking, having, complete []wire.PeerID
		doubted                   bool
	}{
		"all lack them":         {lacking: names(2), doubted: true},
		"one reports having it": {lacking: names(2), having: []wire.PeerID{"p02"}},
		"one has completed":     {lacking: names(2), complete: []wire.PeerID{"p02"}},
	} {
		s := open(producer, 8)
		b, _ := proposeCold(t, s, 1)
		id := b.block.ShortID()
		for _, p := range c.complete {
			s.OnBlockComplete(at(1100), p, &message.BlockComplete{ShortBlockID: id})
		}
		for _, p := range slices.Concat(c.lacking, c.having) {
			m := &message.MissingShards{ShortBlockID: id, Part: message.PartBody}
			if slices.Contains(c.lacking, p) {
				m.Leaves = leavesOf(b, "p07")
			}
			s.OnMissingShards(at(1160), p, m)
		}
		run(s, 1160, 1200)
		if _, by := proposeCold(t, s, 2); by["p07"] <= 1 != c.doubted || by["p06"] <= 1 {
			t.Errorf("%s: the next block's leaves go to %v", name, by)
		}
	}
}

// Few relays would need long for a large block.
func TestProbationYieldsToLargeBlocks(t *testing.T) {
	s := open(producer, 1)
	proposeCold(t, s, 1)
	for _, p := range names(10) {
		s.PeerUp(at(1500), p)
	}
	if small, large := s.sender.mesh.withoutProbation(names(10), 20_000), s.sender.mesh.withoutProbation(names(10), 1<<20); len(small) != 1 || len(large) != 10 {
		t.Errorf("a small block has the relays %v, and a large one %v", small, large)
	}
}

// Relays on probation are better than relays that no longer acknowledge shards.
func TestProbationYieldsToSilentRelays(t *testing.T) {
	s := open(producer, 1)
	proposeCold(t, s, 1)
	s.PeerUp(at(1500), "p01")
	s.byID["p00"].relay.silent = true
	if _, by := proposeCold(t, s, 2); by["p01"] < 40 {
		t.Errorf("the leaves go to %v, want all data to p01", by)
	}
}
