package events

import (
	"strings"
	"testing"
	"time"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

func after(millis int) scenario.Duration {
	return scenario.Duration(time.Duration(millis) * time.Millisecond)
}

// runUsers runs 8 peers under 100 transactions a second for 4 s, and judges the run.
func runUsers(t *testing.T, change func(*scenario.Scenario)) *outcome.Outcome {
	t.Helper()
	p, o := play(t, scenario.Grapevine, func(s *scenario.Scenario) {
		s.Peers, s.Load.TxRate, s.Load.Blocks, s.Load.Every = 8, 100, 4, after(1000)
		change(s)
	})
	for _, breach := range outcome.Judge(p, o) {
		t.Error(breach)
	}
	t.Logf("%+v", *o.Row().Txs)
	return o
}

// Each acknowledged transaction is committed once, whatever happens to its peer and to the leader, and one seed gives one trace.
func TestUsersOutliveFaults(t *testing.T) {
	for name, orderers := range map[string]int{"": 1, scenario.BFT: 4, scenario.Raft: 4} {
		t.Run(name, func(t *testing.T) {
			run := func() *outcome.Outcome {
				return runUsers(t, func(s *scenario.Scenario) {
					s.Orderers, s.Ordering = orderers, name
					s.Faults = []scenario.Fault{
						{Kind: scenario.Cut, Peers: []int{6, 7}, At: after(1500), For: after(2000)},
						{Kind: scenario.Crash, Peers: []int{7}, At: after(3000), For: after(1000)}, // with transactions that only peer 6 has seen
						{Kind: scenario.Crash, Leader: true, At: after(2000), For: after(2000)},
					}
				})
			}
			o := run()
			f, committed := o.Row().Txs, 0
			for _, b := range o.Blocks {
				committed += b.Bytes / 250
			}
			if f.Acknowledged != committed || f.Refused == 0 || f.Acknowledged+f.Refused != 400 || f.AllP99 < 1900 {
				t.Errorf("the blocks have %d transactions, and the figures are %+v", committed, *f)
			}
			if again := run(); again.Trace != o.Trace {
				t.Errorf("the traces are %x and %x", o.Trace, again.Trace)
			}
		})
	}
}

// By default a transaction takes a trip to the orderer, a short wait, and a trip back.
func TestUsersDoNotWaitForATimer(t *testing.T) {
	if f := runUsers(t, func(*scenario.Scenario) {}).Row().Txs; f.Acknowledged != 400 || f.AllP50 < 100 || f.AllP99 > 250 {
		t.Errorf("the figures are %+v", *f)
	}
}

// With a time-out, a transaction takes a trip to the orderer, up to the time-out, and a trip back.
func TestUsersWaitForTheTimeout(t *testing.T) {
	f := runUsers(t, func(s *scenario.Scenario) { s.Settings.BlockTimeout = after(900) }).Row().Txs
	if f.Acknowledged != 400 || f.AllP99 < 950 || f.AllP99 > 1150 || f.AllP50 > 800 {
		t.Errorf("the figures are %+v", *f)
	}
}

// Where the peer with the clients is no neighbour of the orderer, its transactions do not wait for the comparison of pools. They are routed,
// which costs fewer copies than gossip.
func TestUsersInASparseNetwork(t *testing.T) {
	copies := map[bool]outcome.Figure{}
	for _, gossip := range []bool{false, true} {
		o := runUsers(t, func(s *scenario.Scenario) {
			s.Peers, s.Settings.Neighbours, s.Settings.GossipTxs, s.Load.TxPeers, s.Load.TxSize = 24, 4, gossip, []int{23}, 1000
		})
		f := o.Row().Txs
		if copies[gossip] = f.Copies; f.Acknowledged != 400 || f.AllP50 > 1200 || o.Requests[0].Peer != 23 {
			t.Errorf("gossip %v: the figures are %+v, and the first request is %+v", gossip, *f, o.Requests[0])
		}
	}
	if copies[false] >= copies[true] {
		t.Errorf("routing takes %v copies, and gossip %v", copies[false], copies[true])
	}
}

// A simulated peer skips the comparison of pools when a node would: a claim is no reason, but a proof is.
func TestPeersThatAreBehindCompareNoPools(t *testing.T) {
	for ordering, orderers := range map[string]int{"": 1, scenario.Raft: 4, scenario.BFT: 4} {
		w, _ := playWith(t, func(s *scenario.Scenario) {
			s.Peers, s.Orderers, s.Ordering, s.Load.TxRate, s.Load.Blocks, s.Load.Every = 5, orderers, ordering, 10, 1, after(1000)
		}, func(*world) {})
		p := w.peers[4]
		core, height := p.txDriver().core, p.tip.Height+100
		core.PeerTip(w.time(), w.peers[0].id, height)
		afterClaim := core.IsPaused()
		core.SealedAhead(w.time(), w.peers[0].id, height)
		if afterClaim || !core.IsPaused() {
			t.Errorf("ordering %q: behind is %v after a claim, and %v after a proof", ordering, afterClaim, core.IsPaused())
		}
	}
}

func TestUsersThatCannotRun(t *testing.T) {
	for says, c := range map[string]struct {
		protocol string
		rate     float64
	}{
		`protocol "fabric", which has no transactions`: {"fabric", 1},
		"gives 0 transactions":                         {scenario.Grapevine, 0.001},
		"gives 3500000 transactions":                   {scenario.Grapevine, 100_000},
	} {
		s := scenario.Defaults()
		s.Load.TxRate = c.rate
		if err := Check(&scenario.Plan{Scenario: s}, c.protocol); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("error %v, want %q", err, says)
		}
	}
}

func TestRowCountsChangesOfTheLeader(t *testing.T) {
	crash := scenario.Fault{Kind: scenario.Crash, Leader: true, At: after(2000)}
	for want, faults := range [][]scenario.Fault{nil, {crash}} {
		o := runUsers(t, func(s *scenario.Scenario) {
			s.Peers, s.Orderers, s.Ordering = 5, 4, scenario.BFT
			s.Faults = faults
			s.Checks.InOrder = true
		})
		if got := o.Row().LeaderChanges; got != want {
			t.Errorf("%d changes of the leader, want %d", got, want)
		}
	}
}
