package main

import (
	"fmt"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// TestReplayOfLogs passes the facts in the order of the files: one peer after the other.
func TestReplayOfLogs(t *testing.T) {
	n := &local.Network{ChainID: "one", Peers: []local.Peer{{Index: 0, ID: "a"}, {Index: 1, ID: "b"}, {Index: 2, ID: "c"}, {Index: 3, ID: "d"}}}
	begun := time.UnixMilli(1_900_000_000_000)
	fact := func(peer int, height uint64, via arrival.Via, from string, after time.Duration) report.Fact {
		return report.Fact{Peer: peer, Height: height, ID: block.ID{byte(height)}, Txs: 3, Bytes: 500, Via: via, From: from, Latency: after, Time: begun.Add(time.Duration(height)*time.Second + after)}
	}
	r := replay(n, []report.Fact{
		fact(0, 1, arrival.Own, "", 2*time.Millisecond), fact(0, 2, arrival.Own, "", 3*time.Millisecond),
		fact(1, 1, arrival.Push, "a", 9*time.Millisecond), fact(1, 2, arrival.Push, "c", 12*time.Millisecond),
		fact(2, 2, arrival.Push, "a", 8*time.Millisecond),
		fact(3, 1, arrival.Push, "a", 10*time.Millisecond), // and is not there for the second: none of these peers runs
	}, nil)
	run := r.Runs[0]
	if r.Title != "one: 4 peers, 2 blocks" || run.Start != begun.Add(time.Second).UnixMilli() {
		t.Errorf("%q begins at %d", r.Title, run.Start)
	}
	if len(run.Blocks) != 2 || run.Blocks[1].Height != 2 || run.Blocks[1].At != 1000 || run.Blocks[1].Txs != 3 || run.Blocks[1].ID != (block.ID{2}).String() {
		t.Errorf("blocks %+v", run.Blocks)
	}
	want := "[{0 0 own -1 0 2ms <nil>} {0 1 push 0 0 9ms <nil>} {0 3 push 0 0 10ms <nil>} {1 0 own -1 0 3ms <nil>} {1 2 push 0 0 8ms <nil>} {1 1 push 2 0 12ms <nil>}]"
	if got := fmt.Sprint(run.Arrivals); got != want {
		t.Errorf("arrivals %s\nwant     %s", got, want)
	}
	for i, p := range run.Peers {
		if away := i == 3; away != (len(p.Away) == 1) || away && p.Away[0][0] != 10 {
			t.Errorf("%s was away %v", p.Name, p.Away)
		}
	}
}

func TestReplayOmitsTheEndOfTheTestnet(t *testing.T) {
	n := &local.Network{Peers: []local.Peer{{Index: 0}, {Index: 1}}}
	at := func(ms int64) time.Time { return time.UnixMilli(1_900_000_000_000 + ms) }
	facts := []report.Fact{{Height: 1, Via: arrival.Own, Time: at(0)}, {Height: 2, Via: arrival.Own, Time: at(20)}}
	actions := []actionlog.Action{
		{Time: at(10), Kind: actionlog.Stop, Peers: []int{1}},
		{Time: at(30), Kind: actionlog.Stop, Peers: []int{0}},
	}

	run := replay(n, facts, actions).Runs[0]
	if fmt.Sprint(run.Events) != "[{10 stop peer 1}]" || len(run.Peers[0].Away) != 0 || len(run.Peers[1].Away) != 1 {
		t.Errorf("events %v, peers %v: want only the stop of peer 1", run.Events, run.Peers)
	}
}
