package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
)

// MaxOrderers is the maximum number of orderers.
const MaxOrderers = block.MaxSigners

// The values of Scenario.Ordering.
const (
	BFT  = "bft"
	Raft = "raft"
)

// OrderingType returns how several orderers agree on each block: by BFT or by Raft.
func (s Scenario) OrderingType() string { return cmp.Or(s.Ordering, Raft) }

// OrderingProtocol returns how the network orders its blocks, as a genesis names it: solo, bft or raft.
func (s Scenario) OrderingProtocol() string {
	if s.Orderers == 1 {
		return "solo"
	}
	return s.OrderingType()
}

// Succession returns all orderers: first the Leaders, and then the others by number.
func (s Scenario) Succession() []int {
	order := slices.Clone(s.Leaders)
	for i := range s.Orderers {
		if !slices.Contains(order, i) {
			order = append(order, i)
		}
	}
	return order
}

func (s Scenario) validateLeaders(v *validation) {
	for _, peer := range s.Leaders {
		v.require(peer >= 0 && s.isOrderer(peer), "leaders: %d: want an orderer, 0 to %d", peer, s.Orderers-1)
	}
	s.validatePeers(v, "leaders", s.Leaders)

	isElected := s.Orderers > 1 && s.OrderingType() == Raft
	v.require(s.Leaders == nil || !isElected, "leaders %v: Raft elects its leader: want ordering = %q", s.Leaders, BFT)
}

// isOrderer says whether a peer is an orderer.
func (s Scenario) isOrderer(peer int) bool { return peer < s.Orderers }

// anOrderer returns the description of an orderer in errors.
func (s Scenario) anOrderer() string {
	if s.Orderers == 1 {
		return "the orderer"
	}
	return "an orderer"
}

// candidates returns the peers that a fault may affect. They are all orderers if the fault affects the leader, and otherwise the
// given peers.
func (r *faultPlanner) candidates(f Fault, affected []int) []int {
	if !f.Leader {
		return affected
	}
	orderers := make([]int, r.Orderers)
	for i := range orderers {
		orderers[i] = i
	}
	return orderers
}

// OrderersPartition returns the fault that separates the orderers from the others at a time; -1: none. If the orderers are in
// several partitions, the one with most of the running orderers counts.
func (p *Plan) OrderersPartition(at time.Duration) int {
	if p.Orderers <= 1 {
		_, partition := p.state(0, at)
		return partition
	}
	running := map[int]int{} // by partition: number of running orderers
	largest := -1
	for i := range p.Orderers {
		alive, partition := p.state(i, at)
		if !alive {
			continue
		}
		running[partition]++
		if running[partition] > running[largest] || partition == -1 && running[-1] == running[largest] {
			largest = partition
		}
	}
	return largest
}

// checkOrderers returns an error if the faults leave no quorum of several orderers.
func (p *Plan) checkOrderers() error {
	if p.Orderers == 1 || p.Load.Blocks == 0 {
		return nil
	}
	left, threshold := 0, block.DefaultThreshold(p.Orderers)
	if p.OrderingType() == BFT {
		threshold = block.Quorum(p.Orderers)
	}
	for i := range p.Orderers {
		if p.Reachable(i, p.Quiet()) {
			left++
		}
	}
	for _, f := range p.Faults {
		if f.Leader && f.For == 0 && (f.Kind == Crash || f.Kind == Cut) {
			left--
		}
	}
	if left < threshold {
		return fmt.Errorf("its faults leave %d of %d orderers permanently, and the quorum is %d: want faults that end, or more orderers", max(0, left), p.Orderers, threshold)
	}
	return nil
}

// NeedsLeader says whether an event begins a fault of the leader whose peer is not known yet.
func (p *Plan) NeedsLeader(e Event) bool {
	return e.Fault >= 0 && len(e.Peers) == 0 && p.Faults[e.Fault].Leader
}

// SetLeader sets the peer that a fault of the leader affects. The world of the run calls it when the fault begins.
func (p *Plan) SetLeader(fault, peer int) {
	for i := range p.Events {
		if p.Events[i].Fault == fault {
			p.Events[i].Peers = []int{peer}
		}
	}
}

// WithLeaders returns a copy of the plan in which the given faults of the leader affect the given peers. A run needs a copy of
// its own, since SetLeader changes the plan.
func (p *Plan) WithLeaders(peers map[int]int) *Plan {
	c := *p
	c.Events = slices.Clone(p.Events)
	for fault, peer := range peers {
		c.SetLeader(fault, peer)
	}
	return &c
}

// WaitsSince returns from when on transactions wait for a block, by the block's number from 0, if the block before was accepted at
// a time. It returns false if no transaction follows that block.
func (p *Plan) WaitsSince(number int, before time.Duration) (since time.Duration, ok bool) {
	if p.Load.TxRate > 0 {
		first := p.Load.First.D()
		last := first + time.Duration(p.Load.Blocks)*p.Load.Every.D()
		next := before + time.Duration(float64(time.Second)/p.Load.TxRate)
		return max(first, next), next < last
	}
	for _, e := range p.Events {
		if e.Kind == Propose && e.Block == number {
			return max(before, e.At), true
		}
	}
	return 0, false
}
