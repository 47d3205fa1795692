package check

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/chain"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/p2p/visit"
	"grapevine/p2p/wire"
)

// visits returns the attempts at a peer with the outcomes over QUIC and TCP.
func visits(peer int, quic, tcp reach.Outcome) []reach.Attempt {
	addrs := address.WithFallbacks([]string{fmt.Sprintf("/ip4/192.0.2.%d/udp/9701/quic-v1", peer)})
	hello := &wire.Hello{Software: "grapevine\x1b[2J"}
	return []reach.Attempt{{Addr: addrs[0], Outcome: quic, Hello: hello}, {Addr: addrs[1], Outcome: tcp, Hello: hello}}
}

// healthySurvey returns what the last of four orderers finds. Targets and findings have the index of their peer.
func healthySurvey() *survey {
	s := &survey{self: key(3).Public(), quorum: 3, isInviting: true}
	for i := range 4 {
		s.orderers = append(s.orderers, key(i).Public())
	}
	s.rules = &chain.Rules{Orderers: s.orderers}
	s.addOrderers()

	for i, t := range s.targets {
		t.attempts = visits(i, reach.Reached, reach.Reached)
		t.bootstrap = []string{t.attempts[0].Addr}
		t.quality = visit.Quality{RoundTrip: time.Millisecond, Burst: time.Millisecond}
		for j, peer := range s.orderers {
			f := reach.Finding{Peer: peer, IsOrderer: true, Attempts: visits(j, reach.Reached, reach.Reached)}
			t.answer.Findings = append(t.answer.Findings, f)
		}
	}
	return s
}

func (s *survey) separate(i, j int) {
	s.targets[i].answer.Findings[j].Attempts = visits(j, reach.Failed, reach.Failed)
	s.targets[j].answer.Findings[i].Attempts = visits(i, reach.Failed, reach.Failed)
}

// atAll returns a change of every target.
func atAll(change func(i int, t *target)) func(*survey) {
	return func(s *survey) {
		for i, t := range s.targets {
			change(i, t)
		}
	}
}

func TestJudgementOfSurveys(t *testing.T) {
	allAre := func(quic, tcp reach.Outcome) func(*survey) {
		return atAll(func(i int, t *target) { t.attempts, t.answer = visits(i, quic, tcp), reach.Answer{} })
	}
	path := func(roundTrip, burst time.Duration, lost int) func(*survey) {
		return func(s *survey) {
			s.targets[0].quality = visit.Quality{RoundTrip: roundTrip, Burst: burst, Sent: 200, Lost: lost}
		}
	}
	const ms = time.Millisecond

	for _, c := range []struct {
		worst  Level
		text   string
		change func(*survey)
	}{
		{OK, "all do", path(300*ms, 450*ms, 2)},
		{Skip, "too old", atAll(func(_ int, t *target) { t.answer = reach.Answer{IsOld: true} })},
		{Skip, "does not offer", allAre(reach.Reached, reach.Refused)},
		{Skip, "plain member", func(s *survey) { s.orderers, s.isInviting = s.orderers[:3], false }},
		{Warn, "UDP port 9701 in the firewall on this side", allAre(reach.Silent, reach.Reached)},
		{Warn, "QUIC has no fallback", allAre(reach.Reached, reach.Silent)},
		{Warn, "packet loss", path(ms, ms, 20)},
		{Warn, "long delay", path(700*ms, 700*ms, 0)},
		{Warn, "narrow", path(ms, 300*ms, 0)},
		{Warn, "start that peer", func(s *survey) {
			s.isNew = true
			allAre(reach.Silent, reach.Refused)(s)
		}},
		{Warn, "start that peer", func(s *survey) {
			s.isNew, s.isInviting, s.orderers = true, false, s.orderers[:3]
			allAre(reach.Silent, reach.Refused)(s)
		}},
		{Warn, "name servers fail", func(s *survey) {
			t := s.targets[0]
			t.bootstrap = []string{"/dns/a.example/tcp/9701"}
			t.attempts = append(t.attempts, reach.Attempt{Addr: t.bootstrap[0], Outcome: reach.Unresolved, Detail: "i/o timeout"})
		}},
		{Fail, "this peer itself", func(s *survey) {
			s.targets[0].attempts = visits(0, reach.WrongPeer, reach.Silent)
			s.targets[0].attempts[0].Detail = id(3)
		}},
		{Fail, "start that peer", allAre(reach.Silent, reach.Refused)},
		{Fail, "probably on this side", allAre(reach.Silent, reach.NoRoute)},
		{Fail, "another address, 192.0.2.9:9701", func(s *survey) {
			t := s.targets[0]
			moved := visits(9, reach.Silent, reach.Refused)
			t.published = []string{moved[0].Addr}
			t.attempts = append(visits(0, reach.Silent, reach.Silent), moved...)
		}},
		{Fail, "MTU", allAre(reach.Silent, reach.Stalled)},
		{Fail, "it runs, and is connected to", func(s *survey) { s.targets[0].attempts = visits(0, reach.Silent, reach.Silent) }},
		{Fail, "between these two orderers", func(s *survey) { s.separate(0, 1) }},
		{Fail, "too many connections are missing", func(s *survey) {
			s.separate(0, 1)
			s.separate(0, 2)
			s.separate(1, 2)
		}},
		{Fail, "this machine's clock is 1m0s behind", atAll(func(_ int, t *target) { t.attempts[0].ClockAhead = time.Minute })},
		{Fail, "others see this machine as 198.51.100.1", atAll(func(_ int, t *target) {
			t.answer.Findings[3].Attempts = visits(3, reach.Failed, reach.Failed)
			t.answer.Findings[3].SeenAt = "/ip4/198.51.100.1/tcp/40000"
		})},
	} {
		s := healthySurvey()
		c.change(s)
		lines := s.judge()

		wantLine(t, lines, c.worst, c.text)
		for _, l := range lines {
			isAlarm := l.Level == Warn || l.Level == Fail
			isWorse := isAlarm && l.Level != c.worst && c.worst != Fail
			if isWorse || isAlarm && l.Next == "" || strings.Contains(l.Result, "\x1b") {
				t.Errorf("%s: the line %q", c.text, l)
			}
		}
	}
}

func TestFormerOrdererOfTheGenesisIsNotMissed(t *testing.T) {
	s := healthySurvey()
	s.orderers = append(s.orderers, key(9).Public())
	s.addOrderers()
	s.targets[0].best().Hello.Tip = 5

	s.learnFromAnswers()
	wantLine(t, s.judge(), OK, "3 of 4 orderers", "all do")
}

func TestTimeOutsOnFullLinkBlameTheLink(t *testing.T) {
	s := healthySurvey()
	s.targets[0].attempts = visits(0, reach.Silent, reach.Reached)
	s.targets[0].quality = visit.Quality{RoundTrip: 545 * time.Millisecond, Burst: 4 * time.Second}
	s.targets[1].attempts = visits(1, reach.Reached, reach.NotAdmitted)
	s.targets[1].quality = visit.Quality{HasTimedOut: true}
	s.targets[2].attempts = visits(2, reach.Silent, reach.Stalled)
	s.targets[2].quality = visit.Quality{}
	s.separate(0, 1)

	lines := s.judge()
	wantLine(t, lines[:1], Warn, "this machine's link is full")
	for _, wrong := range []string{"MTU", "firewall", "does not admit", "older software"} {
		if strings.Contains(fmt.Sprint(lines), wrong) {
			t.Errorf("a line says %q: %q", wrong, lines)
		}
	}
}
