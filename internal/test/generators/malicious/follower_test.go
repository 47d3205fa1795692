package malicious

import (
	"flag"
	"runtime/debug"
	"testing"
)

var followerPeers = flag.Int("follower-peers", 0, "the number of peers in TestSoakFaultyFollower, which runs only with this flag")

// One orderer of four does not lead, and misbehaves in one way after another, in a full mesh with 50 Mbit/s and 50 ms. None of that may raise
// the p99 of honest transactions by more than half. Unlike in the generated cases, that holds for floods too: these stay below the
// chain's capacity.
func TestSoakFaultyFollower(t *testing.T) {
	if *followerPeers == 0 {
		t.Skip("scripts/soak.sh --follower runs it")
	}
	debug.SetGCPercent(200)
	all, orderers, leader := peersFrom(1, *followerPeers), peersFrom(1, 4), []int{1}
	c := &conditions{Mbits: 50, Delay: 50, HistoryTxs: 4, Rate: 50, TxBytes: 250, Load: 6000, After: 3000}
	undisturbed := &reference{t: t, setup: setup{Role: orderer, Orderers: 4, BFT: true, History: 8, Strict: true, Keep: make([]uint64, *followerPeers), Lasting: c}}
	wishes := strategy{Do: wishFar, Every: 200, Count: 1000, Peers: orderers}
	for _, b := range []struct {
		name       string
		strategies []strategy
	}{
		{"names orderers as relays", []strategy{{Do: signJunk, Every: 500, Count: 1, Ahead: 3, Txs: 16, Bytes: largePayload, Percent: 100, Relay: true, Peers: orderers, Rotate: true}}},
		{"names all peers as relays", []strategy{{Do: signJunk, Every: 250, Count: 1, Ahead: 1, Txs: 8, Bytes: largePayload, Percent: 99, Relay: true, Peers: all, Rotate: true}}},
		{"announces and sends nothing", []strategy{{Do: signJunk, Every: 2000, Count: 28, Ahead: 1, Txs: 64, Bytes: largePayload, Peers: all}}},
		{"inflates a block", []strategy{{Do: signJunk, Every: 500, Count: 1, Ahead: 20, Txs: 2000, Bytes: 10, Percent: 99, Prefill: true, Inflate: true, Peers: leader}}},
		{"floods the leader", []strategy{{Do: push, Every: 100, Txs: 20, Bytes: 10, Count: 1 << 20, Peers: leader}}},
		{"floods through relays", []strategy{{Do: push, Every: 100, Txs: 20, Bytes: 10, Count: 1 << 20, Relay: true, Peers: all, Rotate: true}}},
		{"hands over a flood", []strategy{{Do: push, Every: 100, Txs: 20, Bytes: 10, Count: 1 << 20, HandOver: true, Peers: leader}}},
		{"sends the leader large transactions", []strategy{{Do: push, Every: 500, Txs: 1, Bytes: largePayload, Count: 1, Peers: leader}}},
		{"sends the leader bursts", []strategy{{Do: push, Every: 500, Txs: 4, Bytes: largePayload / 4, Count: 1, Peers: leader}}},
		{"holds slots", []strategy{wishes, {Do: holdSlot, Every: 100, Lag: 1800, Count: 100, Peers: all}}},
		{"reads slowly", []strategy{{Do: readBlocks, Every: 1000, Bytes: 16 << 10, Peers: all}}},
		{"reads quickly", []strategy{{Do: readBlocks, Every: 100, Peers: leader}}},
		{"shows transactions to one follower", []strategy{wishes, {Do: push, Every: 1300, Txs: 1, Count: 1, Bytes: 10, Peers: []int{2, 3}, Rotate: true}}},
		{"forges votes", []strategy{{Do: vote, Count: 400}}},
		{"votes late", []strategy{{Do: stall, Type: orderingType, Lag: 800, Peers: all}}},
		{"is silent", []strategy{{Do: stall, Type: "Blocks.", Peers: all}, {Do: stall, Type: "Bodies.", Peers: all}, {Do: stall, Type: "Pool.", Peers: all}}},
	} {
		t.Run(b.name, func(t *testing.T) {
			undisturbed.t = t
			f, found := undisturbed.compare(b.strategies)
			t.Logf("p99 is %.2f times that of the undisturbed run\n%v\n%v", f.p99.Seconds()/undisturbed.worst.p99.Seconds(), f, undisturbed.worst)
			if len(found) > 0 {
				t.Errorf("%q", found)
			}
		})
	}
}
