package scenario

import (
	"slices"
	"time"
)

// This file has what stands between two particular peers: firewalls, and faults of single links.

// LinkFault is the combined effect of the faults of one link. The zero value is a sound link.
type LinkFault struct {
	Cut   bool
	Loss  float64
	Delay time.Duration
}

// LinkFault returns what faults do to the link between two peers at a time, after the events of that time.
func (p *Plan) LinkFault(a, b int, at time.Duration) (l LinkFault) {
	for i := range p.linkFaults {
		f := &p.linkFaults[i]
		isThisLink := f.Between[0] == a && f.Between[1] == b || f.Between[0] == b && f.Between[1] == a
		if isThisLink && f.At.D() <= at && at < f.end().D() {
			l.Cut = l.Cut || f.Kind == Cut
			l.Loss = max(l.Loss, f.Loss)
			l.Delay = max(l.Delay, f.Latency.D())
		}
	}
	return l
}

// Accepts says whether other peers can dial a peer.
func (p *Plan) Accepts(peer int) bool { return p.Accepting == 0 || peer < p.Accepting }

// CanConnect says whether two different peers can become neighbours before the run begins.
func (p *Plan) CanConnect(a, b int) bool {
	return a != b && (p.Accepts(a) || p.Accepts(b)) && !p.LinkFault(a, b, 0).Cut
}

// IsRestricted says whether firewalls or faults prevent some connections from the beginning. The genesis of such a
// network lists its members, since in an open network only a connection proves that a member exists.
func (p *Plan) IsRestricted() bool {
	isMissing := func(f Fault) bool { return f.Kind == Cut && f.At == 0 }
	return !p.Accepts(p.Peers-1) || slices.ContainsFunc(p.linkFaults, isMissing)
}

func (s Scenario) validateFirewalls(v *validation) {
	if s.Accepting == 0 {
		return
	}
	v.require(s.Accepting >= s.Orderers && s.Accepting <= s.Peers,
		"accepting %d: want %d (only the orderers) to %d (all peers)", s.Accepting, s.Orderers, s.Peers)
	v.require(s.Membership != Static && s.Peers <= maxLive,
		"accepting %d: peers behind firewalls have to search for neighbours: want membership %s or %s, and %d peers at most",
		s.Accepting, Auto, Live, maxLive)
}

func (f Fault) validateLink(v *validation, what string, s Scenario) {
	v.require(len(f.Between) == 2, "%s.between %v: want two peers", what, f.Between)
	s.validatePeers(v, what+".between", f.Between)
	v.require(f.Kind == Cut || f.Kind == Loss || f.Kind == Delay,
		"%s.between: want it only in a fault of kind %q, %q or %q", what, Cut, Loss, Delay)
}

// scheduleLink adds the events that begin and end a fault of one link.
func (r *faultPlanner) scheduleLink(i int, f Fault) {
	r.linkFaults = append(r.linkFaults, f)

	pair := slices.Sorted(slices.Values(f.Between))
	r.starts = append(r.starts, Event{At: f.At.D(), Kind: FailLink, Peers: pair, Fault: i})
	if f.end() != forever {
		r.ends = append(r.ends, Event{At: f.end().D(), Kind: MendLink, Peers: pair, Fault: i})
	}
}
