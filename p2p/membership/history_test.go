package membership

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// The diagnosis of a member whose state keeps changing has the neighbours that suspected it, and when.
func TestDiagnosis(t *testing.T) {
	s := acquainted(t, 1, 5, nil)
	s.run(time.Minute)
	s.kill(4)
	s.run(20 * time.Second)
	a, ok := s.nodes[0].core.Diagnose(s.now, simKey(4))
	if !ok || a.State != Dead || a.Interval < minBeat || a.Interval > 3*minBeat || a.Now.Phi != maxPhi || a.Accusers < 3 || a.Voters != 4 {
		t.Errorf("the diagnosis of a dead member is %+v", a)
	}
	s.restart(4)
	s.run(10 * time.Second)
	a, _ = s.nodes[0].core.Diagnose(s.now, simKey(4))
	var states []State
	for _, j := range a.History {
		if states = append(states, j.State); j.State == Dead && len(j.Accusers) < 2 {
			t.Errorf("it was declared dead with %d accusers", len(j.Accusers))
		}
	}
	if len(states) != 3 || states[0] != Suspect || states[1] != Dead || states[2] != Alive || a.History[0].Silent < 3*time.Second || a.Now.Phi > 3 {
		t.Errorf("after its return its history is %+v, and its detection %+v", a.History, a.Now)
	}
	if _, ok := s.nodes[0].core.Diagnose(s.now, simKey(99)); ok {
		t.Error("there is a diagnosis of an unknown member")
	}
}

// A peer's diagnosis of itself has the neighbours that suspect it, however often other members' states change.
func TestOwnDiagnosis(t *testing.T) {
	c := known(10, nil)
	for i := range 3 {
		c.PeerUp(start, simKey(i), addrOf(i))
	}
	for i := range 3 {
		c.Receive(start.Add(time.Duration(i)*time.Second), simKey(i), &Liveness{Silent: marks([]*member{c.view.self}), Suspect: true})
	}
	now := start.Add(time.Minute)
	for range maxHistory {
		c.setState(now, c.view.get(simKey(5)), Left)
		c.setState(now, c.view.get(simKey(5)), Alive)
	}
	a, _ := c.Diagnose(now, simKey(-1))
	if len(a.History) != 1 || a.History[0].State != Suspect || !slices.Equal(a.History[0].Accusers, []block.PublicKey{simKey(0), simKey(1), simKey(2)}) {
		t.Errorf("its own history is %+v", a.History)
	}
	if a, _ = c.Diagnose(now, simKey(5)); len(a.History) != maxHistoryPerMember || a.History[maxHistoryPerMember-1].State != Alive {
		t.Errorf("the history of a flapping member is %+v", a.History)
	}
}

// The diagnosis counts votes, of which peers of one public address group have one together.
func TestDiagnosisCountsVotes(t *testing.T) {
	c := known(10, nil)
	silent := c.view.get(simKey(5))
	c.setState(start, silent, Suspect)
	for i := range 4 {
		c.PeerUp(start, simKey(i), fmt.Sprintf("/ip4/8.8.0.%d/udp/1/quic-v1", i))
		c.Receive(start, simKey(i), &Liveness{Silent: marks([]*member{silent}), Suspect: true})
	}
	if a, _ := c.Diagnose(start, simKey(5)); a.Accusers != 2 || a.Voters != 2 || a.Now.Suspects != 4 {
		t.Errorf("%d of %d votes, of %d neighbours, are against the member", a.Accusers, a.Voters, a.Now.Suspects)
	}
	if a, _ := c.Diagnose(start, simKey(-1)); a.Accusers != 0 || a.Voters != 1 {
		t.Errorf("%d of %d votes are against this peer", a.Accusers, a.Voters)
	}
}
