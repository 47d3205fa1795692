package main

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// overview returns the output of peer testnet status.
func (n testnet) overview(t *testing.T) (all testnetOverview) {
	t.Helper()
	if err := json.Unmarshal([]byte(n.do(t, "status", "-o", "json").Want(t, cli.ExitOK).Out), &all); err != nil {
		t.Fatal(err)
	}
	return all
}

// leader waits until the orderers have a leader, and returns its number.
func (n testnet) leader(t *testing.T, butNot ...int) (i int) {
	t.Helper()
	clitest.Eventually(t, func() bool {
		i = slices.IndexFunc(n.overview(t).Peers, func(s peerStatus) bool { return s.Role == "leader" && s.State == "ready" })
		return i >= 0 && !slices.Contains(butNot, i)
	}, "the orderers have no leader other than %v", butNot)
	return i
}

// Whoever waits for transactions learns which orderer to start, if too few run.
func TestHintToStartAnOrderer(t *testing.T) {
	peers := func(states ...string) (all testnetOverview) {
		for i, state := range states {
			s := peerStatus{Peer: i, State: state, Role: "orderer"}
			if i == len(states)-1 { // the last peer is no orderer
				s.Role = ""
			}
			all.Peers = append(all.Peers, s)
		}
		all.Orderers = len(states) - 1
		all.Threshold = uint32(all.Orderers/2 + 1)
		return all
	}
	for _, c := range []struct {
		all  testnetOverview
		want string
	}{
		{peers("ready", "down"), ""},
		{peers("down", "ready"), "peer 0 is the orderer, and no transaction is committed until it runs again: start it with peer testnet start 0 --dir x"},
		{peers("down", "ready", "ready", "not ready", "down"), ""},
		{peers("down", "ready", "ready", "down", "down"), "2 of 4 orderers run, and the quorum is 3: no transaction is committed until you start another, as with peer testnet start 3 --dir x"},
		{testnetOverview{Peers: make([]peerStatus, 3)}, ""}, // no peer has answered
	} {
		if got := c.all.orderersHint("x"); got != c.want {
			t.Errorf("of %+v: %q, want %q", c.all, got, c.want)
		}
	}
}

// A testnet of four orderers goes on without its leader, and says who leads. Without a second one transactions wait, and all peers name
// the missing orderers.
func TestLargeTestnetLosesItsLeader(t *testing.T) {
	t.Parallel()
	n := newTestnet(t, 5, "--orderers", "4", "--ordering", "raft")
	file := n.lines(t, 20)
	n.do(t, "submit", file, "--wait").Want(t, cli.ExitOK)
	first := n.leader(t)
	if r := n.do(t, "kill", "leader").Want(t, cli.ExitOK); r.Out != "peer "+strconv.Itoa(first)+" is killed\n" {
		t.Errorf("killing the leader, peer %d, printed %s", first, r.Out)
	}
	second := n.leader(t, first)
	peer(t, "tx", "submit", "without the first leader", "--dir", n.dir, "--peer", "4", "--key", n.dir+"/client.key", "--wait").Want(t, cli.ExitOK)
	all := n.overview(t)
	if all.Orderers != 4 || all.Threshold != 3 || all.Term < 2 || all.Peers[first].Role != "orderer" || all.Peers[first].State != "down" || all.Peers[4].Role != "" {
		t.Errorf("without the first leader the status is %+v", all)
	}
	clitest.Eventually(t, func() bool {
		r := peer(t, "status", "--dir", n.dir, "--peer", "4").Want(t, cli.ExitOK)
		return strings.Contains(r.Out, "peer-"+strconv.Itoa(second)+" ("+all.Peers[second].PeerID+")  leader  at 127.0.0.1:")
	}, "a peer that is no orderer does not name the leader")
	n.do(t, "kill", strconv.Itoa(second)).Want(t, cli.ExitOK)
	missing := "2 of 4 orderers are reachable, and the quorum is 3: "
	clitest.Eventually(t, func() bool {
		reasons := 0
		for _, s := range n.overview(t).Peers {
			if strings.HasPrefix(s.Reason, missing) && strings.Contains(s.Reason, all.Peers[first].PeerID[44:]) && strings.Contains(s.Reason, all.Peers[second].PeerID[44:]) {
				reasons++
			}
		}
		return reasons == 3
	}, "the running peers do not name the missing orderers")
	clitest.Eventually(t, func() bool {
		var s struct {
			Orderers []struct {
				PeerID    string `json:"peer_id"`
				Reachable bool
				Behind    int
			}
		}
		if err := json.Unmarshal([]byte(peer(t, "status", "--dir", n.dir, "--peer", "4", "-o", "json").Want(t, cli.ExitOK).Out), &s); err != nil {
			t.Fatal(err)
		}
		for _, o := range s.Orderers {
			if o.PeerID == all.Peers[first].PeerID {
				return !o.Reachable && o.Behind > 0
			}
		}
		return false
	}, "a peer does not say that the first leader lacks a block")
	n.do(t, "kill", "leader").Want(t, cli.ExitRefused, "have no leader now", "peer testnet status --dir "+cli.ShellQuoted(n.dir))
	n.do(t, "start", strconv.Itoa(first)).Want(t, cli.ExitOK)
	n.do(t, "start", strconv.Itoa(second)).Want(t, cli.ExitOK)
	n.do(t, "check", file).Want(t, cli.ExitOK)
}
