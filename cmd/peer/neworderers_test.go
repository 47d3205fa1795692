package main

import (
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// An orderer that is away does not count among those that can renew a new one.
func TestRemainingOrderers(t *testing.T) {
	keys := []block.PublicKey{{1}, {2}, {3}, {4}, {5}}
	current, next := networkRules{Rules: &chain.Rules{Orderers: keys[:4]}}, &chain.Rules{Orderers: keys[1:]}
	if got := current.remaining(next); got != 3 {
		t.Errorf("%d orderers remain, want 3", got)
	}
	current.away = []string{genesis.PeerID(keys[2])}
	if got := current.remaining(next); got != 2 {
		t.Errorf("%d orderers remain while one is away, want 2", got)
	}
}
