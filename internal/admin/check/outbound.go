package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/genesis"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
)

var transports = []string{address.QUIC, address.TCP}

// label names a peer by its name and the end of its ID, as the status does.
func (t *target) label() string {
	id := genesis.PeerID(t.key)
	short := id[len(id)-8:]
	if t.name == "" {
		return short
	}
	return fmt.Sprintf("%s (%s)", t.name, short)
}

func (s *survey) topicOf(t *target) string {
	if s.isOrderer(t.key) {
		return "orderer"
	}
	return "bootstrap"
}

// judgeTarget reports on the way from this machine to a peer.
func (s *survey) judgeTarget(t *target) Lines {
	switch {
	case len(t.attempts) == 0:
		return s.judgeUnknown(t)
	case !t.best().IsReached():
		return s.judgeUnreachable(t)
	}
	return slices.Concat(s.judgeTransports(t), s.judgeAddrs(t), s.judgePath(t), s.judgeRole(t))
}

// judgeUnknown reports on a peer without an address.
func (s *survey) judgeUnknown(t *target) (lines Lines) {
	topic, id := s.topicOf(t), genesis.PeerID(t.key)
	with, without := s.informants(t)
	switch {
	case len(t.bootstrap) > 0:
		lines.add(Skip, topic, id, "the check cannot visit an address such as "+t.bootstrap[0], "")
	case t.isNeighbour || len(with) > 0:
		lines.add(Warn, topic, id, "it runs, and publishes no address", "its operator corrects listen and advertise")
	case len(without) == 0 && s.status == nil:
		lines.add(Skip, topic, id, "no address is known, and no peer could be asked", "add its address to bootstrap")
	default:
		lines.add(s.levelOfStopped(), topic, id, "no peer here has heard of it",
			"start it with these peers in its bootstrap; if it runs, compare this ID with peer key show there")
	}
	return lines
}

// levelOfStopped is the level for a peer that does not run. That is usual while a network is being set up, since one
// peer has to be the first.
func (s *survey) levelOfStopped() Level {
	hasBlocks := func(t *target) bool { return t.best().Hello.Tip > 0 }
	isNewNetwork := !slices.ContainsFunc(s.reached(), hasBlocks)
	if s.isNew && (isNewNetwork || s.isOrderer(s.self)) {
		return Warn
	}
	return Fail
}

// informants returns the other peers that claim to reach a peer, and those that claim not to.
func (s *survey) informants(t *target) (with, without []string) {
	for _, informant := range s.targets {
		f, found := informant.answer.About(t.key)
		switch {
		case !found || informant == t:
		case f.HasWay():
			with = append(with, informant.label())
		default:
			without = append(without, informant.label())
		}
	}
	return with, without
}

// decisive returns the failed attempts that explain most: those at which the peer's key has answered, or else those at
// its first address. What answers at the later ones, such as a bridge's, may be this machine.
func decisive(attempts []reach.Attempt) []reach.Attempt {
	switch best := reach.MostTelling(attempts); best.Outcome {
	case reach.Checking, reach.Incompatible, reach.NotAdmitted, reach.Stalled, reach.Full:
		return at(attempts, best.Addr)
	}
	return at(attempts, attempts[0].Addr)
}

// seemsStopped reports whether a peer's machine answers, and the peer does not run there.
func (t *target) seemsStopped() bool {
	if len(t.attempts) == 0 {
		return true
	}
	outcome := reach.MostTelling(decisive(t.attempts)).Outcome
	return outcome == reach.Refused || outcome == reach.Checking
}

// judgeUnreachable reports on a peer that no visit has reached.
func (s *survey) judgeUnreachable(t *target) (lines Lines) {
	attempts := decisive(t.attempts)
	cause := reach.MostTelling(attempts)
	result := describe(attempts)
	if cause.Outcome == reach.Silent || cause.Outcome == reach.NoRoute {
		result += s.local.describe(cause)
	}
	result += t.describeMove(cause)
	with, without := s.informants(t)
	switch {
	case t.isNeighbour:
		result += "; yet this peer has a connection to it, which is older or which it has opened"
	case len(with) > 0:
		result += "; it runs, and is connected to " + join(with)
	case len(without) > 0:
		result += "; nor is it reached by " + join(without)
	}

	isRunning := t.isNeighbour || len(with) > 0
	isDispensable := !s.isOrderer(t.key) || isRunning && !s.isOrderer(s.self)
	level := Fail
	switch {
	case t.isNeighbour, isDispensable && len(s.reached()) > 0:
		level = Warn
	case t.seemsStopped() && !isRunning:
		level = s.levelOfStopped()
	}
	lines.add(level, s.topicOf(t), t.label()+" at "+where(cause), result, s.remedy(t, cause, isRunning))
	return lines
}

// describeMove describes the visits at a peer's published address, unless it publishes the address that has failed.
func (t *target) describeMove(failed reach.Attempt) string {
	attempts := at(t.attempts, t.published...)
	isSamePlace := func(a reach.Attempt) bool {
		return a.Addr == failed.Addr || a.Dialled != "" && a.Dialled == failed.Dialled
	}
	if len(attempts) == 0 || slices.ContainsFunc(attempts, isSamePlace) {
		return ""
	}

	attempts = decisive(attempts)
	return fmt.Sprintf("; it has last published another address, %s (%s)", where(attempts[0]), describe(attempts))
}

// where returns an attempt's host and port, with the IP address of a name.
func where(a reach.Attempt) string {
	given, dialled := address.Split(a.Addr), address.Split(a.Dialled)
	if a.Dialled != "" && dialled.Host != given.Host {
		return fmt.Sprintf("%s (%s)", given.HostPort(), dialled.Host)
	}
	return given.HostPort()
}

// describe returns the outcomes of the attempts at one host and port.
func describe(attempts []reach.Attempt) string {
	if len(attempts) == 2 && attempts[0].Outcome == attempts[1].Outcome {
		return "QUIC and TCP: " + outcomeText(attempts[0])
	}
	var texts []string
	for _, a := range attempts {
		texts = append(texts, address.Split(a.Addr).Transport+": "+outcomeText(a))
	}
	return strings.Join(texts, "; ")
}

func outcomeText(a reach.Attempt) string {
	if a.Detail == "" || a.Outcome == reach.Incompatible { // its detail is the remedy
		return a.Outcome.String()
	}
	return fmt.Sprintf("%v (%.200s)", a.Outcome, a.Detail)
}

// remedy returns the next step after a failed visit.
func (s *survey) remedy(t *target, a reach.Attempt, isRunning bool) string {
	if fault := s.local.fault(a); fault != "" {
		return fault
	}
	if s.isDueToPath(t, a) {
		return poorPathRemedy
	}

	source := "its setting advertise"
	if slices.Contains(address.WithFallbacks(t.bootstrap), a.Addr) {
		source = "bootstrap"
	}
	port := address.Split(a.Addr).Port

	switch a.Outcome {
	case reach.Incompatible:
		return cmp.Or(a.Detail, "compare the genesis and the version of both peers")
	case reach.NotAdmitted:
		if t.best().IsReached() {
			return "it has admitted another visit, so check again; if this lasts, a firewall or a proxy resets the connection"
		}
		return s.admissionRemedy()
	case reach.WrongPeer:
		if a.Detail == genesis.PeerID(s.self) {
			return fmt.Sprintf("that is this peer itself: if it is meant to be %s, put back its old key; otherwise correct the address in %s",
				genesis.PeerID(t.key), source)
		}
		return fmt.Sprintf("want %s there: correct the address or the ID in %s, or the DNS record or port forwarding; "+
			"if that peer has a new key, it needs its old one back", genesis.PeerID(t.key), source)
	case reach.Unresolved:
		if !strings.Contains(a.Detail, "no such host") {
			return "the name servers fail or do not answer: correct /etc/resolv.conf, or the way to them"
		}
		return fmt.Sprintf("correct the name in %s, its DNS record, or this machine's name servers", source)
	case reach.Foreign:
		return fmt.Sprintf("correct the port in %s, which must not be the API's, or remove the proxy or the program that has it", source)
	case reach.Mute:
		return "its process is suspended or overloaded, or a proxy or another program has the port: run peer check there"
	case reach.Stalled:
		return stallRemedy
	case reach.BadClock:
		return "set the clocks of both machines with NTP, and restart a peer whose clock was ahead when it started"
	case reach.Full:
		return "check again; if it lasts, its operator finds out who has the connections"
	case reach.Checking:
		return "start that peer"
	case reach.Refused:
		if isRunning {
			return fmt.Sprintf("correct the address and port in %s, its setting listen, or a firewall that rejects port %s", source, port)
		}
		return fmt.Sprintf("start that peer; if it runs, compare its setting listen with the address and port in %s", source)
	}

	path := fmt.Sprintf("open UDP and TCP port %s in the firewalls on the way, and check the routes and the address in %s", port, source)
	if !isRunning {
		path = "see that its machine and the peer run; if so, " + path
	}
	return s.local.doubtName(t, a) + path
}

func (s *survey) admissionRemedy() string {
	if !s.rules.Admits(s.self) {
		return "the rules do not admit this peer: if its key has changed, put the old one back; otherwise have the " +
			"administrators run peer chain propose --admit " + genesis.PeerID(s.self)
	}
	return "it does not admit this peer: see in peer chain show there whether it has another genesis, is behind, or has " +
		"removed this peer, and in its log whether it has penalized it"
}

// judgeTransports has a line for each transport to a peer that one of them reaches.
func (s *survey) judgeTransports(t *target) (lines Lines) {
	for _, transport := range transports {
		a := reach.MostTelling(over(t.attempts, transport))
		if !a.IsReached() { // the address that works with the other transport
			a = reach.MostTelling(over(at(t.attempts, t.best().Addr), transport))
		}
		tried := fmt.Sprintf("%s over %s at %s", t.label(), transport, where(a))

		// A closed UDP port looks like a filtered one.
		seemsClosed := a.Outcome == reach.Refused || a.Outcome == reach.Silent && transport == address.QUIC
		isOffered := hasTransport(slices.Concat(t.bootstrap, t.published), transport)
		switch {
		case a.IsReached():
			lines.pass(s.topicOf(t), tried, fmt.Sprintf("height %d, %s", a.Hello.Tip, a.Hello.Software))
		case seemsClosed && !isOffered:
			lines.add(Skip, s.topicOf(t), tried, "it does not offer this transport", "")
		default:
			lines.add(Warn, s.topicOf(t), tried, outcomeText(a), s.transportRemedy(t, a))
		}
	}
	return lines
}

// transportRemedy is the next step if only one transport to a peer fails.
func (s *survey) transportRemedy(t *target, a reach.Attempt) string {
	parts := address.Split(a.Addr)
	seemsFiltered := slices.Contains([]reach.Outcome{reach.Silent, reach.Refused, reach.NoRoute, reach.Failed}, a.Outcome)
	if !seemsFiltered || s.isDueToPath(t, a) || s.local.fault(a) != "" {
		return s.remedy(t, a, true)
	}

	side := "in the firewalls on the way, and in its setting listen"
	works := func(other *target) bool { return reach.MostTelling(over(other.attempts, parts.Transport)).IsReached() }
	if reached := s.reached(); len(reached) > 1 && !slices.ContainsFunc(reached, works) {
		side = "in the firewall on this side, since it fails to every peer"
	}
	if parts.Transport == address.QUIC {
		return fmt.Sprintf("open UDP port %s %s; QUIC also needs an MTU of 1,330. TCP serves meanwhile", parts.Port, side)
	}
	return fmt.Sprintf("open TCP port %s %s: QUIC has no fallback", parts.Port, side)
}

// judgeAddrs reports the wrong addresses of a peer that was reached at another one.
func (s *survey) judgeAddrs(t *target) (lines Lines) {
	report := func(kind, next string, addrs ...string) {
		attempts := at(t.attempts, addrs...)
		if len(attempts) == 0 || reach.MostTelling(attempts).IsReached() {
			return
		}
		attempts = decisive(attempts)
		cause := reach.MostTelling(attempts)
		if cause.Addr == "" || s.isDueToPath(t, cause) {
			return
		}

		if cause.Outcome == reach.Unresolved {
			next = s.remedy(t, cause, true)
		}
		lines.add(Warn, s.topicOf(t), fmt.Sprintf("%s at its %s address %s", t.label(), kind, where(cause)),
			describe(attempts)+"; but it answers at "+where(t.best()), next)
	}

	report("bootstrap", "correct the address in bootstrap, or what its name resolves to", t.bootstrap...)
	if s.isOrderer(t.key) {
		report("published", "its operator sets advertise to an address that the other peers reach", t.published...)
	}
	return lines
}

// judgeRole reports a peer that answers, and does not play its part.
func (s *survey) judgeRole(t *target) (lines Lines) {
	const checkThere = "run peer check there"
	id, tip := genesis.PeerID(t.key), t.best().Hello.Tip
	if !s.rules.Admits(t.key) && tip <= s.height {
		lines.add(Warn, s.topicOf(t), id, "the rules do not admit it",
			"compare its ID with peer chain show, and admit it or take it out of bootstrap")
	}

	for _, o := range s.status.GetOrderers() {
		switch {
		case o.PeerId != id:
		case o.NotVoting:
			lines.add(Fail, "orderer", t.label(), "it runs, and does not vote", checkThere)
		case o.Behind > 0 && tip+maxLag < s.height:
			lines.add(Warn, "orderer", t.label(), fmt.Sprintf("it has %d of %d blocks", tip, s.height), "if that lasts, "+checkThere)
		}
	}
	return lines
}
