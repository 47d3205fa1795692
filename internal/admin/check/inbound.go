package check

import (
	"fmt"
	"slices"

	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
)

// callback is what another peer has found at this peer's addresses.
type callback struct {
	reach.Finding
	from        string
	hasPoorPath bool
}

func (s *survey) callbacks() (all []callback) {
	for _, t := range s.targets {
		if f, found := t.answer.About(s.self); found {
			all = append(all, callback{f, t.label(), t.hasPoorPath()})
		}
	}
	return all
}

// hasArrived reports whether a visit has found this peer, or the check in its place.
func hasArrived(a reach.Attempt) bool { return a.IsReached() || a.Outcome == reach.Checking }

// judgeIdentity reports another node with the key of a stopped peer. Of two that run, the younger stops by itself.
func (s *survey) judgeIdentity() (lines Lines) {
	for _, c := range s.callbacks() {
		if s.isStopped && c.IsConnected {
			lines.add(Fail, "peer", "its identity", "another node runs with this key, as a neighbour of "+c.from,
				"do not start this home while that node runs: stop it first; a further peer needs a new home from peer init")
			break
		}
	}
	return lines
}

// judgeInbound reports on the way from the other peers to this one.
func (s *survey) judgeInbound() (lines Lines) {
	const topic, tried = "inbound", "visits by other peers"
	callbacks := slices.DeleteFunc(s.callbacks(), func(c callback) bool { return len(c.Attempts) == 0 })
	isWelcome := func(c callback) bool { return slices.ContainsFunc(c.Attempts, hasArrived) }

	switch {
	case !s.isInviting && !s.isOrderer(s.self):
		lines.add(Skip, topic, tried, "a plain member need not accept connections", "")
	case s.isHung:
		lines.add(Skip, topic, tried, "this peer does not answer anyway", "")
	case len(callbacks) == 0 && slices.ContainsFunc(s.targets, (*target).isOld):
		lines.add(Skip, topic, tried, "their software is too old for that", "run peer check at another peer")
	case len(callbacks) == 0:
		lines.add(Skip, topic, tried, "none could be asked for one", "run peer check at another peer, while this one runs")
	case !slices.ContainsFunc(callbacks, isWelcome):
		// A network tolerates one orderer that only dials out.
		level := Warn
		if s.isOrderer(s.self) && slices.ContainsFunc(callbacks, func(c callback) bool { return !c.IsConnected }) {
			level = Fail
		}
		first := callbacks[0]
		attempts := decisive(first.Attempts)
		lines.add(level, topic, "visits at "+where(attempts[0]), "no peer reaches this one: "+describe(attempts),
			inboundRemedy(first, attempts, "UDP and TCP"))
	default:
		for _, transport := range transports {
			lines.addInbound(transport, callbacks)
		}
	}
	return lines
}

// addInbound reports who reaches this peer over a transport.
func (all *Lines) addInbound(transport string, callbacks []callback) {
	var arrived, failed []string
	var result, next string
	for _, c := range callbacks {
		attempts := over(c.Attempts, transport)
		switch {
		case len(attempts) == 0:
		case slices.ContainsFunc(attempts, hasArrived):
			arrived = append(arrived, c.from)
		default:
			failed = append(failed, c.from)
			attempts = decisive(attempts)
			result = fmt.Sprintf("at %s: %v", where(attempts[0]), attempts[0].Outcome)
			next = inboundRemedy(c, attempts, map[string]string{address.QUIC: "UDP", address.TCP: "TCP"}[transport])
		}
	}

	if len(arrived) > 0 {
		all.pass("inbound", fmt.Sprintf("over %s from %s", transport, join(arrived)), "reached")
	}
	if len(failed) == 1 && len(arrived) > 1 {
		next = "the others get through, so run peer check at that peer, and look for a firewall's rule about its address"
	}
	if len(failed) > 0 {
		all.add(Warn, "inbound", fmt.Sprintf("over %s from %s", transport, join(failed)), result, next)
	}
}

// inboundRemedy returns the next step after the failed attempts of another peer at one host and port.
func inboundRemedy(c callback, attempts []reach.Attempt, protocols string) string {
	published, seen := address.Split(attempts[0].Addr), address.Split(c.SeenAt)
	switch reach.MostTelling(attempts).Outcome {
	case reach.Unresolved:
		return "correct the name in advertise, its DNS record, or the name servers of the other peer"
	case reach.Stalled:
		return stallRemedy
	case reach.NotAdmitted, reach.Incompatible:
		return "this peer turns the other away: compare peer chain show at both"
	}

	if c.hasPoorPath {
		return poorPathRemedy
	}

	open := fmt.Sprintf("open %s port %s in the firewalls, and see that it leads to an address in listen", protocols, published.Port)
	switch {
	case seen.Host == "" || seen.Host == published.Host:
		return open
	case published.IsLoopback():
		return "listen on 0.0.0.0, and advertise no loopback address: others see this machine as " + seen.Host
	case published.IP().IsValid():
		return fmt.Sprintf("others see this machine as %s, not %s: set advertise to the right address; behind NAT, also %s",
			seen.Host, published.Host, open)
	}
	return fmt.Sprintf("%s; also check the DNS record of %s: others see this machine as %s", open, published.Host, seen.Host)
}
