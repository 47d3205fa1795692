package p2p

import (
	"fmt"
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// pairing selects which of several connections to a peer is in use. A pairing is a core: one
// goroutine owns it, the time is an argument, and its decisions are effects.
//
// Invariants:
//
//   - At most one link is in use.
//   - Only the chooser, which is the peer with the lower ID, sends Begin.
//   - A link in use is replaced only if it does not reply to a Probe, if the chooser sends
//     Begin over another link to the same instance, or if its peer is the younger of two
//     nodes with one identity.
type pairing struct {
	chooser bool // this host has a lower ID than the peer
	timing  timing
	links   []*candidate // in the order in which they were opened
	used    *candidate   // the link in use, which is one of links; nil: none
	probing *probeRound  // the current probe round; nil: none
	out     []any        // effects since the last call of effects
}

// candidate is the state of one link in a pairing.
type candidate struct {
	id            uint64
	hello         *wire.Hello      // the peer's Hello; nil: not received yet
	beginReceived bool             // the chooser has sent Begin over the link
	deadline      time.Time        // when the link is closed, unless it is in use
	probeReply    *wire.ProbeReply // the reply in the current probe round; nil: none yet
}

// probeRound is a probe of the link in use and of another link.
type probeRound struct {
	other *candidate
	until time.Time // when the time-out for the replies ends
}

// Effects of a pairing. They must be carried out in the order in which effects returns them.
type (
	// promote puts a link into use. If sendBegin is set, a Begin is sent first.
	promote struct {
		link      uint64
		sendBegin bool
	}
	// probe sends a Probe over a link. rival is the instance in the other link's Hello.
	probe struct{ link, rival uint64 }
	// closeLink closes a link with a Goodbye.
	closeLink struct {
		link    uint64
		goodbye wire.Goodbye
	}
)

// maxCandidates is the maximum number of links to one peer: one in use and a few others.
const maxCandidates = 4

// onConnected adds a link.
func (p *pairing) onConnected(now time.Time, id uint64) {
	if len(p.links) >= maxCandidates {
		p.out = append(p.out, closeLink{id, wire.Goodbye{Code: wire.Surplus, Text: "too many connections at once"}})
		return
	}
	p.links = append(p.links, &candidate{id: id, deadline: now.Add(p.timing.hello)})
}

// onDisconnected removes a link.
func (p *pairing) onDisconnected(now time.Time, id uint64) {
	if l := p.find(id); l != nil {
		p.remove(l)
	}
	p.settle(now)
}

// onHello handles a Hello that has passed all checks.
func (p *pairing) onHello(now time.Time, id uint64, h wire.Hello) {
	if l := p.find(id); l != nil && l.hello == nil {
		l.hello = &h
		l.deadline = now.Add(p.timing.begin)
	}
	p.settle(now)
}

// onBegin handles a Begin.
func (p *pairing) onBegin(now time.Time, id uint64) {
	l := p.find(id)
	if l == nil {
		return
	}
	if p.chooser || l.hello == nil {
		p.close(l, wire.Goodbye{Text: "Begin from the peer with the higher ID, or before Hello"})
	} else {
		l.beginReceived = true
	}
	p.settle(now)
}

// onProbeReply handles a ProbeReply with a valid signature.
func (p *pairing) onProbeReply(now time.Time, id uint64, a wire.ProbeReply) {
	if l := p.find(id); l != nil && p.probing != nil && l.hello != nil && a.Instance == l.hello.Instance {
		l.probeReply = &a
	}
	p.settle(now)
}

// tick closes links whose deadline has passed, and ends a probe round whose time-out has passed.
func (p *pairing) tick(now time.Time) {
	for _, l := range slices.Clone(p.links) { // a clone, since close changes links
		if !p.hasDeadline(l) || now.Before(l.deadline) {
			continue
		}
		expected := "Begin"
		if l.hello == nil {
			expected = "Hello"
		}
		p.close(l, wire.Goodbye{Text: "no " + expected + " in time"})
	}
	p.settle(now)
}

// hasDeadline reports whether a link is closed at its deadline. The link in use and the other link of a probe round are
// not closed at their deadlines.
func (p *pairing) hasDeadline(l *candidate) bool {
	return l != p.used && (p.probing == nil || p.probing.other != l)
}

// deadline returns when tick is next due. Zero means never.
func (p *pairing) deadline() time.Time {
	var next time.Time
	for _, l := range p.links {
		if p.hasDeadline(l) {
			next = deadline.Earliest(next, l.deadline)
		}
	}
	if p.probing != nil {
		next = deadline.Earliest(next, p.probing.until)
	}
	return next
}

// effects returns the effects since the last call.
func (p *pairing) effects() []any {
	out := p.out
	p.out = nil
	return out
}

// empty reports whether there is no link.
func (p *pairing) empty() bool { return len(p.links) == 0 }

// settle calls step until there are no more decisions.
func (p *pairing) settle(now time.Time) {
	for p.step(now) {
	}
}

// step makes the next decision. It returns false if there is nothing to decide.
func (p *pairing) step(now time.Time) bool {
	if p.probing != nil {
		return p.endProbe(now)
	}
	if p.used == nil {
		return p.choose()
	}
	for _, l := range p.links {
		if l == p.used || l.hello == nil {
			continue
		}
		sameInstance := l.hello.Instance == p.used.hello.Instance
		switch {
		case p.chooser || !sameInstance: // two links, or two nodes with the same identity
			p.startProbe(now, l)
			return true
		case l.beginReceived: // the chooser has replaced the link in use
			p.close(p.used, wire.Goodbye{Code: wire.Surplus, Text: "another connection was selected"})
			p.use(l)
			return true
		}
	}
	return false
}

// choose puts the first link into use that is ready. It returns false if no link is ready.
func (p *pairing) choose() bool {
	for _, l := range p.links {
		if l.hello != nil && (p.chooser || l.beginReceived) {
			p.use(l)
			return true
		}
	}
	return false
}

// use makes a link the link in use.
func (p *pairing) use(l *candidate) {
	p.used = l
	p.out = append(p.out, promote{l.id, p.chooser})
}

// startProbe begins a probe round of the link in use and another link.
func (p *pairing) startProbe(now time.Time, other *candidate) {
	p.probing = &probeRound{other, now.Add(p.timing.probe)}
	p.used.probeReply, other.probeReply = nil, nil
	p.out = append(p.out,
		probe{p.used.id, other.hello.Instance},
		probe{other.id, p.used.hello.Instance})
}

// endProbe ends the probe round when the replies suffice for a decision, or after the time-out. It reports whether the
// round has ended.
func (p *pairing) endProbe(now time.Time) bool {
	old, other := p.used, p.probing.other
	sameInstance := old.hello.Instance == other.hello.Instance
	timedOut := !now.Before(p.probing.until)
	switch {
	case old.probeReply != nil && sameInstance:
		p.close(other, wire.Goodbye{Code: wire.Surplus, Text: "another connection is in use"})
	case old.probeReply != nil && other.probeReply != nil:
		p.closeYounger(old, other)
	case old.probeReply != nil && timedOut:
		p.close(other, wire.Goodbye{Text: "no answer to a Probe"})
	case timedOut:
		p.close(old, wire.Goodbye{Text: "no answer to a Probe"})
	default:
		return false
	}
	return true
}

// closeYounger closes the link to the younger of two running nodes with the same identity. The Goodbye contains the signed
// reply of the older node as proof.
func (p *pairing) closeYounger(a, b *candidate) {
	older, younger := a, b
	if isOlder(b.hello.Started, b.hello.Instance, a.hello.Started, a.hello.Instance) {
		older, younger = b, a
	}
	p.close(younger, wire.Goodbye{
		Code:  wire.SameIdentity,
		Text:  fmt.Sprintf("a node with this identity has been running since %s", older.hello.Started.UTC().Format(time.RFC3339)),
		Rival: older.probeReply,
	})
}

// close closes a link with a Goodbye.
func (p *pairing) close(l *candidate, g wire.Goodbye) {
	p.out = append(p.out, closeLink{l.id, g})
	p.remove(l)
}

func (p *pairing) remove(l *candidate) {
	p.links = slices.DeleteFunc(p.links, func(x *candidate) bool { return x == l })
	if p.used == l {
		p.used = nil
	}
	if p.probing != nil && (p.used == nil || p.probing.other == l) {
		p.probing = nil
	}
}

func (p *pairing) find(id uint64) *candidate {
	for _, l := range p.links {
		if l.id == id {
			return l
		}
	}
	return nil
}

// isOlder reports whether node a started before node b. If both started at the same time, the node
// with the lower instance counts as older, so that all peers get the same result.
func isOlder(startedA time.Time, instanceA uint64, startedB time.Time, instanceB uint64) bool {
	if !startedA.Equal(startedB) {
		return startedA.Before(startedB)
	}
	return instanceA < instanceB
}
