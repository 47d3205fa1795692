package ordering

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/test/testkit"
	"grapevine/ordering/raft"
	"grapevine/ordering/wal"
)

// situation is the set of facts that hold for an orderer after its start. It has one of the facts about the chain:
//
//   - empty: the chain has no block;
//   - firstSet: it has a block of the genesis orderers;
//   - oldSet: the current set of orderers took effect before this process had caught up;
//   - newSet: that set took effect afterwards.
type situation map[string]bool

// outcomeRow is what follows from some facts. A fact with a ! must not hold. The first row that matches counts.
type outcomeRow struct{ facts, outcome string }

func (s situation) matches(row outcomeRow) bool {
	return !slices.ContainsFunc(strings.Fields(row.facts), func(word string) bool {
		fact, isNegated := strings.CutPrefix(word, "!")
		return s[fact] == isNegated
	})
}

// trial is an orderer in a situation that has not looked at its log yet.
type trial struct {
	situation
	*Replica
	state     *chain.State
	start     block.Tip // of the set
	lines     testkit.Buffer
	submitted int
}

func (x *trial) hasForgotten() bool { return x.lines.HasLine("forgets what it has signed") }

// checkOutcomes tries each of the logs with every combination of the other facts.
func checkOutcomes(t *testing.T, logs string, rows []outcomeRow, outcome func(*trial) string, steps ...chain.Step) {
	c := newCluster(t, 5, 4, steps...)
	c.offer()
	c.committed(5 * time.Second)
	c.change(chain.Step{Action: chain.AddWriter, Key: administrator.Public()})
	c.stop()
	heights := map[string]uint64{"empty": 0, "firstSet": 1, "oldSet": 2, "newSet": 2}
	flags := strings.Fields("named caughtUp declared witness reset")
	for _, log := range strings.Fields(logs) {
		for name, height := range heights {
			for bits := range 1 << len(flags) {
				s := situation{log: true, name: true}
				for i, flag := range flags {
					if bits>>i&1 == 1 {
						s[flag] = true
					}
				}
				want := rows[slices.IndexFunc(rows, s.matches)].outcome
				if got := outcome(c.newTrial(s, height)); got != want {
					t.Errorf("%v: the orderer %s, want: it %s", slices.Sorted(maps.Keys(s)), got, want)
				}
			}
		}
	}
}

func (c *cluster) newTrial(s situation, height uint64) *trial {
	p := c.peers[4]
	if s["named"] {
		p = c.peers[0]
	}
	x := &trial{situation: s, state: p.states[height]}
	cfg := ReplicaConfig{
		Key: p.key, Pool: p.pool, New: s["declared"], Reset: s["reset"], Logger: slog.New(slog.NewTextHandler(&x.lines, nil)),
		State: func() *chain.State { return x.state }, Header: p.header, Seal: p.seal, Check: p.check,
		Submit: func(*block.Tx) { x.submitted++ },
	}
	if s["witness"] {
		cfg.DropWitness = func() error { return nil }
	}
	var err error
	if x.Replica, err = NewReplica(cfg); err == nil {
		x.start, err = x.startOfSet(x.state)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	if x.caughtUp = s["caughtUp"]; x.caughtUp {
		if x.caughtUpAt = height; s["newSet"] {
			x.caughtUpAt--
		}
	}
	return x
}

func TestWhenAnOrdererOfBFTMayVote(t *testing.T) {
	rows := []outcomeRow{
		{"usable", "continues"},
		{"frozen", "continues"},
		{"!caughtUp", "waits"},
		{"ahead !named", "waits"},
		{"none !named", "begins"},
		{"none witness", "begins"},
		{"none declared empty", "begins"},
		{"none newSet", "begins"},
		{"reset", "forgets"},
		{"", "submits a marker"},
	}
	outcome := func(x *trial) string {
		first := &bft.State{Set: x.start.ID, Rules: x.state.Rules().Number, Height: x.state.Tip.Height + 1, Parent: x.state.Tip.ID, Frozen: x.situation["frozen"]}
		if x.situation["ahead"] {
			first.Height += 5
		} else if x.situation["none"] {
			first = nil
		}
		m := newBFTMember(x.Replica, newVoteLog("", x.state.Rules().Network), first)
		if err := m.follow(time.Now(), x.state); err != nil {
			return err.Error()
		}
		before := m.core.Standing()
		m.admit(time.Now(), x.state)
		switch after := m.core.Standing(); {
		case m.cfg.Reset != (x.situation["reset"] && !x.caughtUp):
			return fmt.Sprint("has Reset ", m.cfg.Reset)
		case after != before && x.hasForgotten():
			return "forgets"
		case after != before:
			return "begins"
		case x.submitted > 0:
			return "submits a marker"
		case after == bft.Voting || after == bft.Frozen:
			return "continues"
		}
		return "waits"
	}
	synctest.Test(t, func(t *testing.T) { checkOutcomes(t, "none usable frozen ahead", rows, outcome, toBFT) })
}

// Beside a usable log and one that is ahead of the chain, an orderer of Raft may have one for which its core has halted, one that only
// says that the state is lost, or one that waits for a renewal.
func TestWhenAnOrdererOfRaftMayVote(t *testing.T) {
	rows := []outcomeRow{
		{"!named", "takes no part"},
		{"usable", "continues"},
		{"renewing !caughtUp", "continues"},
		{"ahead !caughtUp", "waits: " + ledgerBehind},
		{"ahead !reset", "waits: " + logAhead},
		{"!caughtUp", "waits: " + notCaughtUp},
		{"declared empty", "begins"},
		{"newSet", "begins"},
		{"renewing", "continues"},
		{"reset", "forgets"},
		{"", "asks for a renewal"},
	}
	outcome := func(x *trial) string {
		const term = 7 // shows that the log is kept
		m, stored := newRaftMember(x.Replica), raft.State{Group: x.start.ID, Term: term, Base: raft.Base{Tip: x.start}}
		switch s := x.situation; {
		case s["ahead"]:
			stored.Group, stored.Base.Tip.Height = block.ID{1}, 9
		case s["lost"]:
			stored = raft.State{Outside: true}
		case s["renewing"]:
			stored.Outside, stored.Life = true, 9
		}
		var err error
		if !x.situation["none"] {
			m.log, err = wal.Create("", x.state.Rules().Network, stored)
			m.stateInvalid = stored.Lost() || x.situation["halted"]
		}
		if err == nil {
			err = m.join(time.Now(), x.state)
		}
		switch {
		case err != nil:
			return err.Error()
		case m.cfg.Reset != (x.situation["reset"] && !x.hasForgotten()):
			return fmt.Sprint("has Reset ", m.cfg.Reset)
		case m.absent != "" && m.core == nil:
			return "waits: " + m.absent
		case m.core == nil:
			return "takes no part"
		case m.log.State().Term == term:
			return "continues"
		case m.log.State().Outside != m.core.Status(time.Now()).Renewing:
			return "has a log and a core that disagree"
		case m.log.State().Outside:
			return "asks for a renewal"
		case x.hasForgotten():
			return "forgets"
		}
		return "begins"
	}
	synctest.Test(t, func(t *testing.T) { checkOutcomes(t, "none usable ahead halted lost renewing", rows, outcome) })
}
