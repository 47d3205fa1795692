package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/test/testkit"
)

// prints runs a command of the testnet, which must succeed and print the texts.
func (n testnet) prints(t *testing.T, line string, texts ...string) {
	t.Helper()
	out := n.do(t, strings.Fields(line)...).Want(t, cli.ExitOK).Out
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("%s prints\n%s\nand not %q", line, out, text)
		}
	}
}

func (n testnet) statusOf(t *testing.T, i int) *apipb.GetStatusResponse {
	opened := testkit.Must(openNetwork(n.dir))
	defer opened.close()
	return testkit.Must(opened.clients[i].Status(t.Context()))
}

func TestImpossibleLinksAreRefusedWithTheirRange(t *testing.T) {
	n := testnet{filepath.Join(t.TempDir(), "net")}
	for flag, says := range map[string]string{
		"--latency=-1ms":            "0s to 10s",
		"--latency=50":              "0s to 10s",
		"--queue=0s":                "1ms to 10s",
		"--bandwidth=0":             "1kbit to 100gbit",
		"--bandwidth=1mbit,101gbit": "1kbit to 100gbit",
		"--bandwidth=20mbps":        `no unit "mbps"`,
		"--bandwidth=1,5mbit":       "needs a point",
		"--loss=1":                  "less than 100%",
		"--loss=NaN":                "less than 100%",
	} {
		n.do(t, "up", flag).Want(t, cli.ExitUsage, says)
	}
}

func TestOnlyTheDefaultQueueFollowsTheBandwidth(t *testing.T) {
	for commands, want := range map[string]string{
		"--bandwidth 50kbit":                     "1.6s",
		"--bandwidth 1gbit,1kbit":                "10s",
		"--bandwidth 50kbit; --bandwidth 20mbit": "100ms",
		"--queue 100ms --bandwidth 50kbit":       "100ms",
		"--queue 10ms; --bandwidth 50kbit":       "10ms",
	} {
		table := testkit.Must(linksAfter(t, strings.Split(commands, ";")...).Read())
		if table.Usual.Queue.String() != want || table.Peers[0].Link != table.Usual {
			t.Errorf("%s: got %+v, want a queue of %s", commands, table, want)
		}
	}
}

func TestLinkLengthensNoQueueUnasked(t *testing.T) {
	for _, up := range []string{"--queue 100ms", "--latency 1ms"} {
		table := testkit.Must(linksAfter(t, up).Read())
		var flags linkFlags
		testkit.NoError(t, flags.setBandwidth("256kbit"))

		flags.apply(table, []int{0})

		queue := table.Peers[0].Link.Queue
		if queue != 100*time.Millisecond {
			t.Errorf("after up %s and link --bandwidth 256kbit, the queue is %v, want 100ms", up, queue)
		}
	}
}

func TestJitterIsStoredWherePeersReadIt(t *testing.T) {
	table := testkit.Must(linksAfter(t, "--jitter 7ms", "--loss 1%").Read())
	if got := table.Peers[1].Jitter; got != 7*time.Millisecond {
		t.Errorf("the jitter is %v, want 7ms", got)
	}
}

func TestLinksAndTheChainSurviveRestarts(t *testing.T) {
	testkit.Slow(t)
	timeout := " --timeout=" + hang.String()
	n := newTestnet(t, 3, "--fanout", "1", "--block-timeout", "10ms")
	commit := []string{"submit", n.lines(t, 1), "--wait", "--timeout", hang.String()}
	n.do(t, commit...).Want(t, cli.ExitOK)
	n.do(t, "submit", "hello").Want(t, cli.ExitNotFound, "echo hello | peer testnet submit -")
	n.do(t, "cut", "2").Want(t, cli.ExitRefused, "no emulated links", "--latency")

	n.prints(t, "down")
	n.prints(t, "up --latency 5ms --mode pull --fanout 2 --block-timeout 10ms"+timeout, "link of each peer: latency 5ms\n")
	if s := n.statusOf(t, 2); s.Mode != "pull" || s.Height != 1 {
		t.Errorf("the mode is %s at height %d: want pull, and the old chain", s.Mode, s.Height)
	}

	n.do(t, "cut", "peer-3").Want(t, cli.ExitNotFound, "0 to 2")
	n.do(t, "cut", "leader", "1", "peer-2").Want(t, cli.ExitUsage, "separates none")
	n.do(t, "link", "1").Want(t, cli.ExitUsage, "nothing to change")
	const narrow = "link of peer 0: latency 5ms, bandwidth 5mbit,9mbit, queue 10ms, loss 1%\n"
	const partition = "partition: peers 0, 1 | peer 2\n"
	n.prints(t, "link leader --bandwidth 5Mbit/s,9mbit --queue 10ms --loss 1%", narrow)
	n.prints(t, "cut peer-2", partition)

	n.do(t, "heal", "1").Want(t, cli.ExitOK, "nothing to heal at peer 1: name peers 0, 2")
	if out := peer(t, "check", "--dir", n.dir, "--peer", "1").Out; !strings.Contains(out, "no probe passes") {
		t.Errorf("peer check probes through emulated links:\n%s", out)
	}

	n.prints(t, "kill peer-2")
	n.prints(t, "start peer-2"+timeout, "still partitioned")
	n.do(t, commit...).Want(t, cli.ExitOK, "ignored: peer 2")
	n.prints(t, "down")
	n.prints(t, "up"+timeout, "still partitioned")
	n.prints(t, "status", narrow, partition)
	s := n.statusOf(t, 2)
	hasTCP := slices.ContainsFunc(s.Addrs, func(a string) bool { return strings.Contains(a, "/tcp/") })
	if s.Height != 1 || s.Neighbours != 0 || hasTCP {
		t.Errorf("the peer has a way around the cut: %v", s)
	}

	n.prints(t, "heal leader", partition)
	n.do(t, "heal", "leader").Want(t, cli.ExitRefused, "name peer 2")
	n.prints(t, "heal", "link of each peer: latency 5ms\n")
	n.prints(t, "check --acknowledged"+timeout, "3 ledgers at height 2 agree")
	n.prints(t, "logs", ">>> start peers 0, 1, 2\n", ">>> stop peers 0, 1, 2\n", ">>> cut peer 2; "+partition, ">>> kill peer 2\n", ">>> start peer 2\n",
		">>> link peer 0: bandwidth 5Mbit/s,9mbit, queue 10ms, loss 1%\n", ">>> heal peer")
	n.prints(t, "down --remove")
	n.prints(t, "up -n 1"+timeout)
	n.do(t, "heal").Want(t, cli.ExitRefused, "no emulated links")
}

// Such peers run a release before 0.7.0, for example.
func TestCutFailsIfAPeerIgnoresItsLink(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2)
	opened := testkit.Must(openNetwork(n.dir))
	defer opened.close()
	describe := func(i int) (id, listen string) { return opened.Peers[i].ID, opened.Peers[i].Listen[0] }
	if err := emulation.Dir(n.dir).Create(2, describe); err != nil {
		t.Fatal(err)
	}

	n.do(t, "cut", "1").Want(t, cli.ExitRefused, "runs without its link", "peer testnet down")
}
