package check

import (
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/p2p/reach"
)

// clockTolerance is the difference above which a running peer warns too.
const clockTolerance = 50 * time.Millisecond

// judge returns all lines about the network.
func (s *survey) judge() Lines {
	lines := s.judgeLink()
	for _, t := range s.targets {
		lines = append(lines, s.judgeTarget(t)...)
	}
	return slices.Concat(lines, s.judgeIdentity(), s.judgeInbound(), s.judgeClocks(), s.judgeNetwork())
}

// judgeClocks compares this machine's clock with the others. It blames the one that differs from most.
func (s *survey) judgeClocks() (lines Lines) {
	var ahead, behind []*target
	reached := s.reached()
	for _, t := range reached {
		switch offset := t.best().ClockAhead; {
		case offset > clockTolerance:
			ahead = append(ahead, t)
		case offset < -clockTolerance:
			behind = append(behind, t)
		}
	}

	report := func(tried, whose string, offset time.Duration, next string) {
		level, direction := Warn, "ahead"
		if offset.Abs() > bft.MaxClockSkew {
			level = Fail
		}
		if offset < 0 {
			direction = "behind"
		}
		lines.add(level, "clock", tried, fmt.Sprintf("%s clock is %v %s", whose, rounded(offset.Abs()), direction), next)
	}
	for _, group := range [][]*target{ahead, behind} {
		if len(group) > 1 && 2*len(group) > len(reached) {
			report("against most peers", "this machine's", -group[0].best().ClockAhead, "set this machine's clock with NTP")
			continue
		}
		for _, t := range group {
			report("against "+t.label(), "its", t.best().ClockAhead, "set its clock with NTP, unless this machine's is wrong")
		}
	}

	switch {
	case len(reached) == 0:
		lines.add(Skip, "clock", "against other peers", "none was reached", "")
	case len(lines) == 0:
		lines.pass("clock", "against other peers", "no difference was found")
	}
	return lines
}

// judgeNetwork reports whether the peer can join its network, and whether that can make blocks.
func (s *survey) judgeNetwork() (lines Lines) {
	const topic, tried = "network", "any other peer"
	hasAddress := func(t *target) bool { return len(t.attempts) > 0 }
	isCutOff := func(t *target) bool { return t.best().Outcome == reach.Silent || t.best().Outcome == reach.NoRoute }
	visited := slices.DeleteFunc(slices.Clone(s.targets), func(t *target) bool { return !hasAddress(t) })
	hasBootstrap := slices.ContainsFunc(s.targets, func(t *target) bool { return len(t.bootstrap) > 0 })

	switch {
	case len(s.reached()) > 0:
		return s.judgeQuorum()
	case len(visited) > 1 && every(visited, isCutOff):
		lines.add(Fail, topic, tried, "none answers, so the cause is probably on this side",
			"begin with the lines above; then check this machine's gateway and its outbound firewall; peers use no HTTP or SOCKS proxy")
	case !s.rules.Admits(s.self):
		lines.add(Fail, topic, "admission", "this home's rules do not name this peer", s.admissionRemedy())
	case len(s.targets) == 0 || len(visited) > 0 || hasBootstrap || s.status.GetNeighbours() > 0:
	case s.usesMDNS:
		lines.add(Skip, topic, tried, "only a running peer finds others by mdns", "")
	default:
		level := Fail
		if s.isOrderer(s.self) {
			level = s.levelOfStopped()
		}
		lines.add(level, topic, tried, "bootstrap names none, so this peer has to be dialled",
			"set bootstrap to the orderers' addresses")
	}
	return lines
}

func every(targets []*target, holds func(*target) bool) bool {
	return !slices.ContainsFunc(targets, func(t *target) bool { return !holds(t) })
}

// judgeQuorum reports on the connections between the orderers. This peer counts as running, since it may be about to.
func (s *survey) judgeQuorum() (lines Lines) {
	if len(s.orderers) == 1 {
		return nil
	}
	answers := s.allAnswers()
	running, untested := s.runningOrderers()

	var apart [][2]block.PublicKey
	var keys []block.PublicKey
	for i, first := range running {
		keys = append(keys, first.key)
		for _, second := range running[i+1:] {
			state, reason := answers.Between(first.key, second.key)
			if state != reach.Apart {
				untested = untested || state != reach.Connected
				continue
			}
			apart = append(apart, [2]block.PublicKey{first.key, second.key})
			if first.key != s.self { // which has its own lines
				lines.add(Fail, "quorum", fmt.Sprintf("between %s and %s", first.label(), second.label()), reason, pairRemedy(first, second))
			}
		}
	}

	tried := fmt.Sprintf("%d of %d orderers must reach each other", s.quorum, len(s.orderers))
	const next = "correct what the lines about the orderers report: without a quorum there are no blocks"
	switch {
	case len(running) < s.quorum && untested:
		lines.add(Skip, "quorum", tried, "too few could be asked", "run peer check at each orderer")
	case len(running) < s.quorum:
		lines.add(s.levelOfStopped(), "quorum", tried, fmt.Sprintf("only %d were found", len(running)), next)
	case !reach.HasQuorum(keys, s.quorum, apart):
		lines.add(Fail, "quorum", tried, "too many connections are missing", next)
	case untested && slices.ContainsFunc(s.targets, (*target).isOld):
		lines.add(Skip, "quorum", tried, "some have older software, which cannot be asked", "run peer check at each orderer")
	case untested:
		lines.add(Skip, "quorum", tried, "some have not said whom they reach", "run peer check at each orderer")
	case len(apart) > 0 || len(running) < len(s.orderers):
		lines.pass("quorum", tried, "enough do, but not all")
	default:
		lines.pass("quorum", tried, "all do")
	}
	return lines
}

// pairRemedy returns the next step for two orderers that do not reach each other.
func pairRemedy(first, second *target) string {
	if first.hasPoorPath() || second.hasPoorPath() {
		return poorPathRemedy
	}
	return "open the firewalls between these two orderers, or correct their advertise: peer check at either says more"
}

// allAnswers returns the answers of the other peers, and the check's visits as this peer's answer.
func (s *survey) allAnswers() reach.Answers {
	answers := reach.Answers{}
	var own reach.Answer
	for _, t := range s.targets {
		back, _ := t.answer.About(s.self)
		isConnected := t.isNeighbour || slices.ContainsFunc(back.Attempts, hasArrived)
		own.Findings = append(own.Findings, reach.Finding{Peer: t.key, IsConnected: isConnected, Attempts: t.attempts})
		answers[t.key] = t.answer
	}
	answers[s.self] = own
	return answers
}

// runningOrderers returns the orderers that somebody reaches, beginning with this peer. It also reports whether nobody
// has tried one of the others.
func (s *survey) runningOrderers() (running []*target, isIncomplete bool) {
	if s.isOrderer(s.self) {
		running = append(running, &target{key: s.self})
	}
	for _, t := range s.targets {
		with, without := s.informants(t)
		switch {
		case !s.isOrderer(t.key):
		case t.best().IsReached() || t.isNeighbour || len(with) > 0:
			running = append(running, t)
		case len(t.attempts)+len(without) == 0:
			isIncomplete = true
		}
	}
	return running, isIncomplete
}
