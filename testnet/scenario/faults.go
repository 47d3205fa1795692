package scenario

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"grapevine/internal/text/suggest"
)

// forever is the end of a permanent fault.
const forever = Duration(math.MaxInt64)

// validate checks the fault. What is the fault's name in errors.
func (f Fault) validate(v *validation, what string, s Scenario) {
	v.oneOf(f.Kind, what+".kind", kinds)
	what += " (" + f.Kind + ")"
	v.duration(f.At, what+".at", maxTime)
	v.duration(f.For, what+".for", maxTime)
	v.require(f.end() == forever || f.end() <= maxTime, "%s ends at %s: want %s at most", what, f.end(), maxTime)
	v.share(f.Share, what+".share")
	s.validatePeers(v, what+".peers", f.Peers)
	selections := 0
	for _, selects := range []bool{f.Peers != nil, f.Share != 0, f.Region != "", f.Class != "", f.Leader} {
		if selects {
			selections++
		}
	}
	v.require(selections <= 1, "%s selects its peers in %d ways: want one of peers, share, region, class and leader", what, selections)
	v.require(f.Region == "" || s.region(f.Region) >= 0, "%s.region: there is no region %q: %s", what, f.Region, suggestName("region", f.Region, s.regionNames()))
	v.require(f.Class == "" || slices.Contains(s.classNames(), f.Class), "%s.class: there is no class %q: %s", what, f.Class, suggestName("class", f.Class, s.classNames()))
	if f.Between != nil {
		v.require(selections == 0, "%s.between selects a link: leave out peers, share, region, class and leader", what)
		f.validateLink(v, what, s)
	}
	f.validateKind(v, what, s)
}

// suggestName completes the error for an unknown name of a region or class.
func suggestName(table, word string, names []string) string {
	if len(names) == 0 {
		return fmt.Sprintf("the scenario has none: want a table [[%s]], or peers or a share instead", table)
	}
	return suggest.DidYouMean(word, names)
}

// validateKind requires the values that belong to the fault's kind, and refuses all others.
func (f Fault) validateKind(v *validation, what string, s Scenario) {
	if f.Kind == Loss {
		v.require(f.Loss > 0, "%s.loss %v: want more than 0", what, f.Loss)
		v.loss(f.Loss, what+".loss")
	} else {
		v.require(f.Loss == 0, "%s.loss %v: want it only in a fault of kind %q", what, f.Loss, Loss)
	}
	if f.Kind == Slow {
		v.rate(f.Rate, what+".rate")
	} else {
		v.require(f.Rate == 0, "%s.rate %s: want it only in a fault of kind %q", what, f.Rate, Slow)
	}
	if f.Kind == Delay {
		v.require(f.Latency > 0, "%s.latency %s: want more than 0s", what, f.Latency)
		v.duration(f.Latency, what+".latency", maxDelay)
	} else {
		v.require(f.Latency == 0, "%s.latency %s: want it only in a fault of kind %q", what, f.Latency, Delay)
	}
	v.require(!f.Leader || f.Kind != Join && !f.Hostile(), "%s.leader: want it only in a fault of kind %q, %q, %q, %q or %q", what, Crash, Cut, Loss, Slow, Delay)
	v.require(f.Kind != Slander || s.Membership == Live, "%s: want membership = %q", what, Live)
	if f.Kind == Join {
		v.require(f.At > 0, "%s.at 0s: a peer that joins starts later than the others: want more", what)
		v.require(f.For == 0, "%s.for %s: a joined peer stays; a fault of kind %q stops it", what, f.For, Crash)
		if i := slices.IndexFunc(f.Peers, s.isOrderer); i >= 0 {
			v.require(false, "%s.peers: %d is %s, which runs from the beginning: want others", what, f.Peers[i], s.anOrderer())
		}
	}
}

// describe returns the fault's name in errors: its index in the file, or the flag that added it.
func (f Fault) describe(i int) string {
	if f.Flag != "" {
		return fmt.Sprintf("%s %v", f.Flag, f.Share)
	}
	return fmt.Sprintf("fault[%d] (%s)", i, f.Kind)
}

// end returns when the fault is over.
func (f Fault) end() Duration {
	if f.For == 0 {
		return forever
	}
	return f.At + f.For
}

// interval is the time during which a fault affects a peer. A peer's intervals of the same state must not
// overlap.
type interval struct {
	state    string // the peer's state: down, hostile, or the fault's kind
	from, to Duration
	fault    int // index into Scenario.Faults
}

// interval returns the interval of the fault, which has index i. A peer is down before a join as well as
// after a crash, and a peer that is down cannot crash.
func (f Fault) interval(i int) interval {
	switch {
	case f.Kind == Join:
		return interval{"down", 0, f.At, i}
	case f.Kind == Crash:
		return interval{"down", f.At, f.end(), i}
	case f.Hostile():
		return interval{"hostile", f.At, f.end(), i}
	}
	return interval{f.Kind, f.At, f.end(), i}
}

// faultPlanner turns faults into events.
type faultPlanner struct {
	*Plan
	faulty       [][]interval // by peer: the intervals of its faults
	ends, starts []Event      // the events that end and begin faults
}

// run determines the affected peers and the events of each fault, in the order of the file.
func (r *faultPlanner) run() error {
	r.faulty = make([][]interval, r.Peers)
	for i, f := range r.Faults {
		if f.Between != nil {
			r.scheduleLink(i, f)
			continue
		}

		peers, err := r.affected(i, f)
		if err != nil {
			return err
		}
		for _, p := range r.candidates(f, peers) {
			r.faulty[p] = append(r.faulty[p], f.interval(i))
		}
		r.schedule(i, f, peers)
	}
	return nil
}

// conflict returns an earlier fault of a peer that overlaps with an interval of the same sort.
func (r *faultPlanner) conflict(peer int, s interval) (fault int, ok bool) {
	for _, o := range r.faulty[peer] {
		if o.state == s.state && o.from < s.to && s.from < o.to {
			return o.fault, true
		}
	}
	return 0, false
}

// affected returns the peers that a fault affects, ascending.
func (r *faultPlanner) affected(i int, f Fault) ([]int, error) {
	what := f.describe(i)
	if selectsOthers := f.Peers == nil && f.Region == "" && f.Class == "" && !f.Leader; selectsOthers && r.Orderers == r.Peers {
		return nil, fmt.Errorf("%s affects no peer, since all peers are orderers: want peers, or leader = true", what)
	}
	if f.Share > 0 {
		return r.draw(i, f, what)
	}
	peers := r.named(f)
	if len(peers) == 0 && !f.Leader {
		return nil, fmt.Errorf("%s affects no peer: region %q or class %q has no peers with this seed: want more peers, or another seed", what, f.Region, f.Class)
	}
	if f.Kind == Join && r.isOrderer(peers[0]) {
		return nil, fmt.Errorf("%s affects peer %d, %s, which runs from the beginning: want peers or a share", what, peers[0], r.anOrderer())
	}
	if f.Kind == Cut && len(peers) == r.Peers {
		return nil, fmt.Errorf("%s affects all peers, so that none is cut off from another: want fewer peers", what)
	}
	for _, p := range r.candidates(f, peers) {
		if o, ok := r.conflict(p, f.interval(i)); ok {
			return nil, fmt.Errorf("%s affects peer %d while %s does: want another time, or other peers", what, p, r.Faults[o].describe(o))
		}
	}
	return peers, nil
}

// named returns the peers of a fault without a share: by region, by class or by number. Without any of
// these it returns all peers except the orderers. If the fault is one of the leader among several orderers, the peer is not
// known yet, and named returns none.
func (r *faultPlanner) named(f Fault) []int {
	var peers []int
	region := r.region(f.Region)
	for p := range r.Peers {
		var selected bool
		switch {
		case f.Region != "":
			selected = r.PeerPlans[p].Region == region
		case f.Class != "":
			selected = r.PeerPlans[p].Class == f.Class
		case f.Leader:
			selected = r.Orderers == 1 && p == 0
		default:
			selected = f.Peers == nil && !r.isOrderer(p)
		}
		if selected {
			peers = append(peers, p)
		}
	}
	return append(peers, slices.Sorted(slices.Values(f.Peers))...)
}

// draw returns random peers for a fault with a share, but never an orderer.
func (r *faultPlanner) draw(i int, f Fault, what string) ([]int, error) {
	want := int(math.Round(f.Share * float64(r.Peers)))
	want = min(max(want, 1), r.Peers-r.Orderers) // at least one peer, and never an orderer
	var peers []int
	for _, p := range r.Random("fault", uint64(i)).Perm(r.Peers) {
		if _, clash := r.conflict(p, f.interval(i)); !r.isOrderer(p) && !clash && len(peers) < want {
			peers = append(peers, p)
		}
	}
	if len(peers) < want && f.Flag != "" {
		return nil, fmt.Errorf("%s is %d peers, but the scenario's own faults leave only %d for it: want less", what, want, len(peers))
	}
	if len(peers) < want {
		return nil, fmt.Errorf("%s.share %v is %d peers, but only %d have no such fault at that time: want less, or another time", what, f.Share, want, len(peers))
	}
	slices.Sort(peers)
	return peers, nil
}

// transitions has the events that begin and end each kind of fault. Faults of the other kinds make peers
// hostile; they begin and end with SetBehaviour.
var transitions = map[string][2]EventKind{
	Cut: {Partition, Heal}, Crash: {Kill, Start}, Loss: {SetLoss, SetLoss}, Slow: {SetRate, SetRate}, Delay: {SetDelay, SetDelay}, Join: {Kill, Start},
}

// schedule adds the events that begin and end a fault.
func (r *faultPlanner) schedule(i int, f Fault, peers []int) {
	kinds, ok := transitions[f.Kind]
	begin := Event{At: f.At.D(), Peers: peers, Fault: i, Loss: f.Loss, Rate: f.Rate, Delay: f.Latency.D()}
	end := Event{At: f.end().D(), Peers: peers, Fault: i}
	if !ok {
		kinds, begin.Behaviour = [2]EventKind{SetBehaviour, SetBehaviour}, f.Kind
	}
	begin.Kind, end.Kind = kinds[0], kinds[1]
	for _, p := range peers {
		r.PeerPlans[p].Hostile = r.PeerPlans[p].Hostile || f.Hostile()
		if f.Kind == Join {
			r.PeerPlans[p].Joins = f.At.D()
		}
	}
	if f.Kind == Join { // a join has only one event: the start of the peers
		end.At = f.At.D()
	} else {
		r.starts = append(r.starts, begin)
	}
	if end.At != forever.D() {
		r.ends = append(r.ends, end)
	}
}

// checkReceivers returns an error if no peer could ever receive a block: all peers except the orderer are
// down at the first block, and none starts later.
func (p *Plan) checkReceivers() error {
	first := p.Load.First.D() // the time of the first block, or of the first transaction
	if i := slices.IndexFunc(p.Events, func(e Event) bool { return e.Kind == Propose }); i >= 0 {
		first = p.Events[i].At
	} else if p.Load.TxRate == 0 {
		return nil
	}
	for peer := 1; peer < p.Peers; peer++ {
		if p.Alive(peer, first) {
			return nil
		}
	}
	startsLater := func(e Event) bool { return e.At > first && e.Kind == Start && !slices.Equal(e.Peers, []int{0}) }
	if slices.ContainsFunc(p.Events, startsLater) {
		return nil
	}
	for i, f := range p.Faults {
		if f.Flag != "" {
			return fmt.Errorf("%s leaves nobody of %d peers but the orderer: want less, or more peers", f.describe(i), p.Peers)
		}
	}
	return fmt.Errorf("its faults leave no peer but the orderer from the first block on, at %s: want faults that affect fewer peers, or that end", first)
}

// byTime orders events.
func byTime(a, b Event) int { return cmp.Compare(a.At, b.At) }
