package main

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/cmd/peer/internal/account"
	"grapevine/dissemination/arrival"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
	"grapevine/web"
)

// replayOf writes facts to the logs of a testnet, and returns its replay.
func replayOf(t *testing.T, n *local.Network, facts []report.Fact, actions ...actionlog.Action) web.Replay {
	logs := make([][]byte, len(n.Peers))
	for _, f := range facts {
		line := testkit.Must(json.Marshal(f))
		logs[f.Peer] = fmt.Appendf(logs[f.Peer], `%s,"msg":"block accepted"}`+"\n", line[:len(line)-1])
	}
	for i := range n.Peers {
		n.Peers[i].Index, n.Peers[i].Home = i, t.TempDir()
		testkit.NoError(t, os.WriteFile(n.Peers[i].Log(), logs[i], 0o600))
	}

	dir := t.TempDir()
	for _, a := range actions {
		testkit.NoError(t, actionlog.Record(dir, a))
	}
	run := testkit.Must(account.ReadTestnet(dir, n.Peers, nil))
	return replay(n, run, run.Blocks)
}

func TestReplayOfLogs(t *testing.T) {
	n := &local.Network{ChainID: "one", Peers: []local.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "d"}}}
	begun := time.UnixMilli(1_900_000_000_000)
	fact := func(peer int, height uint64, via arrival.Via, from string, after time.Duration) report.Fact {
		at := begun.Add(time.Duration(height)*time.Second + after)
		return report.Fact{Peer: peer, Height: height, ID: block.ID{byte(height)}, Txs: 3, Bytes: 500, Via: via, From: from, Latency: after, Time: at, Producer: "a"}
	}
	r := replayOf(t, n, []report.Fact{
		fact(0, 1, arrival.Own, "", 2*time.Millisecond), fact(0, 2, arrival.Own, "", 3*time.Millisecond),
		fact(1, 1, arrival.Push, "a", 9*time.Millisecond), fact(1, 2, arrival.Push, "c", 12*time.Millisecond),
		fact(2, 2, arrival.Push, "a", 8*time.Millisecond),
		fact(3, 1, arrival.Push, "a", 10*time.Millisecond), // and is not there for the second: none of these peers runs
	})
	run := r.Runs[0]
	if r.Title != "one: 4 peers, 2 blocks" || run.Start != begun.Add(time.Second).UnixMilli() {
		t.Errorf("%q begins at %d", r.Title, run.Start)
	}
	if len(run.Blocks) != 2 || run.Blocks[1].Height != 2 || run.Blocks[1].At != 1000 || run.Blocks[1].Txs != 3 || run.Blocks[1].ID != (block.ID{2}).String() {
		t.Errorf("blocks %+v", run.Blocks)
	}
	want := "[[0,0,0,-1,0,2000],[0,1,1,0,0,9000],[0,3,1,0,0,10000],[1,0,0,-1,0,3000],[1,2,1,0,0,8000],[1,1,1,2,0,12000]]"
	if got := asJSON(run.Arrivals); got != want {
		t.Errorf("arrivals %s\nwant     %s", got, want)
	}
	for i, p := range run.Peers {
		if away := i == 3; away != (len(p.Away) == 1) || away && p.Away[0][0] != 10 {
			t.Errorf("%s was away %v", p.Name, p.Away)
		}
	}
	if got := fmt.Sprint(run.Peers[2].Unlogged, run.Peers[3].Unlogged); got != "[[1 1]] []" {
		t.Errorf("unlogged at the peers 2 and 3: %s, want only the first block of peer 2", got)
	}
}

func TestReplayOmitsOnlyTheEndOfTheTestnet(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(1_900_000_000_000 + ms) }
	facts := []report.Fact{{Height: 1, ID: block.ID{1}, Via: arrival.Own, Time: at(0)}}
	stopOfOne := actionlog.Action{Time: at(10), Kind: actionlog.Stop, Peers: []int{1}}
	end := actionlog.Action{Time: at(30), Kind: actionlog.Stop, Peers: []int{0}}

	for name, actions := range map[string][]actionlog.Action{"running": {stopOfOne}, "stopped": {stopOfOne, end}} {
		run := replayOf(t, &local.Network{Peers: make([]local.Peer, 2)}, facts, actions...).Runs[0]
		if fmt.Sprint(run.Events) != "[{10 stop peer 1}]" || len(run.Peers[0].Away) != 0 || len(run.Peers[1].Away) != 1 {
			t.Errorf("%s: events %v, peers %v: want only the stop of peer 1", name, run.Events, run.Peers)
		}
	}
}

func TestReplayMarksTheSettingsFromBeforeItsFirstBlock(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(1_900_000_000_000 + ms) }
	all := []int{0, 1}
	run := replayOf(t, &local.Network{Peers: make([]local.Peer, 2)}, []report.Fact{{Height: 1, ID: block.ID{1}, Via: arrival.Own, Time: at(0)}},
		actionlog.Action{Time: at(-6), Kind: actionlog.Set, Peers: all, Detail: "mode push"},
		actionlog.Action{Time: at(-5), Kind: actionlog.Start, Peers: all},
		actionlog.Action{Time: at(-4), Kind: actionlog.Cut, Peers: []int{1}},
		actionlog.Action{Time: at(-3), Kind: actionlog.Heal, Peers: []int{1}},
		actionlog.Action{Time: at(-2), Kind: actionlog.Link, Peers: all, Detail: "loss 5%"},
		actionlog.Action{Time: at(-1), Kind: actionlog.Heal, Peers: all},
	).Runs[0]

	if got, want := fmt.Sprint(run.Events), "[{0 set mode push} {0 link loss 5%} {0 heal all}]"; got != want {
		t.Errorf("got the events %s, want %s", got, want)
	}
}
