package bft

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// After a decision an orderer no longer waits for another block that the leader has proposed to it. That block could displace the decided one
// in the dissemination, again and again.
func TestOnlyTheDecidedBlockIsWanted(t *testing.T) {
	keys, parent := []block.PublicKey{{1}, {2}, {3}, {4}}, block.Tip{ID: block.ID{9}}
	cfg := Config{Self: keys[3], Timeout: time.Second, Verify: func(block.PublicKey, *Vote, block.Signature) bool { return true }}
	c := New(time.Unix(1e9, 0), cfg, Set{Start: parent.ID, Orderers: keys}, Parent{Tip: parent}, &State{})
	proposed, decided := block.ID{1}, block.ID{2}
	c.Receive(keys[0], &Message{Vote: Vote{Kind: Propose, Height: 1, Parent: parent.ID, Block: proposed}})
	if got := c.Wanted(); !slices.Equal(got, []block.ID{proposed}) {
		t.Fatalf("before the decision the orderer wants %v", got)
	}
	for _, key := range keys[:3] {
		c.Receive(key, &Message{Vote: Vote{Kind: Commit, Height: 1, Parent: parent.ID, Block: decided}})
	}
	if got := c.Wanted(); !slices.Equal(got, []block.ID{decided}) {
		t.Errorf("after the decision the orderer wants %v", got)
	}
}
