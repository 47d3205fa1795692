package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Plan is a scenario with all random choices made: the properties of each peer, and the events with
// their times. The same scenario gives the same plan, in every world.
type Plan struct {
	Scenario
	PeerPlans []PeerPlan
	// Events are in order of time. At the same time, faults end first, then other faults
	// begin, and then a block is proposed.
	Events []Event
	// regionLatency has the latencies between regions, row by row; negative: the links' latency applies.
	regionLatency []time.Duration
	linkFaults    []Fault // the faults of single links
}

// PeerPlan has the properties of one peer.
type PeerPlan struct {
	Link
	Class   string        // OtherClass: the peer is in no class; "": the scenario has no classes
	Warm    Cycle         // replaces Load.Warm for this peer
	Region  int           // index into Scenario.Regions; -1: none
	Hostile bool          // the peer is hostile at some time, so the checks do not require that it gets blocks
	Joins   time.Duration // when the peer first starts; zero: it runs from the beginning
}

// EventKind is the kind of an event.
type EventKind uint8

// The kinds of events.
const (
	Propose      EventKind = iota // the orderer proposes the block with number Block
	Partition                     // Peers are separated from all others
	Heal                          // Peers are no longer separated
	Kill                          // Peers crash
	Start                         // Peers start, for the first time or after a crash
	SetLoss                       // packets to and from Peers are lost with probability Loss, in addition to the links' own loss
	SetBehaviour                  // Peers become hostile, as Behaviour says; "": they become honest
	SetRate                       // Peers send and receive at Rate; zero: at their links' own rates
	SetDelay                      // packets to and from Peers have Delay added to their latency
	FailLink                      // a fault of the link between the two Peers begins: see Plan.LinkFault
	MendLink                      // such a fault ends
)

// Event is an event of a plan.
type Event struct {
	At        time.Duration
	Kind      EventKind
	Peers     []int // ascending; empty for Propose
	Fault     int   // index into Scenario.Faults; -1 for Propose
	Block     int   // for Propose: the block's number, from 0
	Loss      float64
	Rate      Rate
	Delay     time.Duration
	Behaviour string // for SetBehaviour: the kind of the fault
}

// Ends says whether the event ends a fault.
func (e Event) Ends() bool {
	if e.Kind == FailLink {
		return false
	}
	resets := e.Loss == 0 && e.Rate == 0 && e.Delay == 0 && e.Behaviour == ""
	return e.Kind == Heal || e.Kind == Start || e.Kind >= SetLoss && resets
}

// Plan makes the scenario's random choices. Regions, classes and each fault have separate random
// streams. So an additional fault does not change regions and classes, and changes the peers of later
// faults only where they would conflict.
func (s Scenario) Plan() (*Plan, error) {
	s.Checks.Reach = cmp.Or(s.Checks.Reach, defaultReach)
	p, err := s.plan()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.describe(), err)
	}
	return p, nil
}

func (s Scenario) plan() (*Plan, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	p := &Plan{Scenario: s, PeerPlans: make([]PeerPlan, s.Peers)}
	for i := range p.PeerPlans {
		p.PeerPlans[i] = PeerPlan{Link: s.Link, Region: -1, Warm: s.Load.Warm}
	}
	p.drawRegions()
	if err := p.drawClasses(); err != nil {
		return nil, err
	}
	r := &faultPlanner{Plan: p}
	if err := r.run(); err != nil {
		return nil, err
	}
	p.Events = append(r.ends, r.starts...)
	slices.SortStableFunc(p.Events, byTime)
	p.Events = append(p.Events, p.proposals()...)
	slices.SortStableFunc(p.Events, byTime)
	if err := errors.Join(p.checkReceivers(), p.checkOrderers()); err != nil {
		return nil, err
	}
	if last := p.Quiet(); s.Duration != 0 && last > s.Duration.D() {
		return nil, fmt.Errorf("duration %s: the last event is at %s: want more, or leave it out", s.Duration, last)
	}
	return p, nil
}

// proposals returns the events for the blocks that are due while the orderer runs, or for all blocks if there are several
// orderers.
func (p *Plan) proposals() []Event {
	var out []Event
	if p.Load.TxRate > 0 {
		return nil
	}
	for i := range p.Load.Blocks {
		at := (p.Load.First + Duration(i)*p.Load.Every).D()
		if p.Orderers > 1 || p.Alive(0, at) { // several orderers make the block as soon as they can
			out = append(out, Event{At: at, Kind: Propose, Fault: -1, Block: len(out)})
		}
	}
	return out
}

// drawRegions draws each peer's region by the weights, and tabulates the latencies.
func (p *Plan) drawRegions() {
	n := len(p.Regions)
	if n == 0 {
		return
	}
	sums, sum := make([]float64, n), 0.0 // cumulative weights
	for i, r := range p.Regions {
		sum += r.Weight
		sums[i] = sum
	}
	rng := p.Random("regions", 0)
	for i := range p.PeerPlans {
		at := min(rng.Float64()*sum, math.Nextafter(sum, 0)) // the product may round up to sum
		p.PeerPlans[i].Region = slices.IndexFunc(sums, func(s float64) bool { return at < s })
	}
	p.regionLatency = slices.Repeat([]time.Duration{-1}, n*n)
	for i, r := range p.Regions {
		for orderer := range p.Orderers {
			if r.Orderer {
				p.PeerPlans[orderer].Region = i
			}
		}
		for name, d := range r.Latency {
			j := p.region(name)
			p.regionLatency[i*n+j], p.regionLatency[j*n+i] = d.D(), d.D()
		}
	}

	for i, r := range p.Regions {
		for _, peer := range r.Peers {
			p.PeerPlans[peer].Region = i
		}
	}
}

// drawClasses assigns the listed peers to their classes. Then it draws peers for the classes with a share
// from the rest.
func (p *Plan) drawClasses() error {
	put := func(peer int, c Class) {
		p.PeerPlans[peer].Class = c.Name
		p.PeerPlans[peer].Link = p.Link.override(c.Link)
		if c.Warm != nil {
			p.PeerPlans[peer].Warm = c.Warm
		}
	}
	for _, c := range p.Classes {
		for _, peer := range c.Peers {
			put(peer, c)
		}
	}
	free := slices.DeleteFunc(p.Random("classes", 0).Perm(p.Peers), func(peer int) bool { return p.PeerPlans[peer].Class != "" })
	taken, sum := 0, 0.0
	for _, c := range p.Classes {
		sum += c.Share
		upto := int(math.Round(sum * float64(p.Peers))) // rounds the sum of the shares, so that errors do not add up
		if upto > len(free) {
			return fmt.Errorf("class %q.share %v: only %d of %d peers are in no class yet: want less, or fewer listed peers", c.Name, c.Share, len(free)-taken, p.Peers)
		}
		for _, peer := range free[taken:max(taken, upto)] {
			put(peer, c)
		}
		taken = max(taken, upto)
	}
	if len(p.Classes) > 0 {
		for _, peer := range free[taken:] {
			p.PeerPlans[peer].Class = OtherClass
		}
	}
	return nil
}

// Random returns the random stream for a purpose and a number, derived from the scenario's seed. Different
// purposes or numbers give independent streams. All random choices of a run come from such streams.
func (s Scenario) Random(purpose string, number uint64) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(purpose))
	return rand.New(rand.NewPCG(Mix(s.Seed^h.Sum64()), Mix(number+h.Sum64())))
}

// LoadRandom is like Random, with separate streams for each index of TxLoads.
func (s Scenario) LoadRandom(load int, purpose string, number uint64) *rand.Rand {
	return s.Random(purpose, uint64(load)<<32|number)
}

// Mix is the finaliser of SplitMix64 (Steele, Lea, Flood: Fast splittable pseudorandom number generators,
// OOPSLA 2014): a permutation in which every output bit depends on every input bit.
func Mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// DrawLinks returns the links of a random network: in random order, each peer draws others until it has at least degree
// neighbours.
func DrawLinks(peers, degree int, rng *rand.Rand) (links [][2]int) {
	linked := make([][]int, peers) // the neighbours of each peer
	for _, i := range rng.Perm(peers) {
		for len(linked[i]) < degree {
			if j := rng.IntN(peers); j != i && !slices.Contains(linked[i], j) {
				linked[i], linked[j] = append(linked[i], j), append(linked[j], i)
				links = append(links, [2]int{i, j})
			}
		}
	}
	return links
}

// Latency returns the one-way latency between two peers, without queueing and jitter. It is the latency
// between their regions, or by default the mean of their links' latencies. Scenario.Uneven varies it for
// each pair.
func (p *Plan) Latency(from, to int) time.Duration {
	d := p.baseLatency(from, to)
	if p.Uneven > 0 {
		pair := Mix(p.Seed^0x756e6576) ^ uint64(min(from, to))<<32 ^ uint64(max(from, to))
		d = time.Duration(float64(d) * (1 + p.Uneven*(2*unit(Mix(pair))-1)))
	}
	return d
}

// LinkRate returns the rate to which loads and throughputs are compared. It is the narrowest download rate, since every
// peer must receive every transaction, or the median upload rate if that is lower.
func (p *Plan) LinkRate() Rate {
	if len(p.PeerPlans) == 0 {
		return 0
	}
	var ups, downs []Rate
	for _, peer := range p.PeerPlans {
		ups = append(ups, peer.Up)
		downs = append(downs, peer.Down)
	}
	slices.Sort(ups)
	return min(slices.Min(downs), ups[len(ups)/2])
}

// unit converts a hash to a number from 0 to less than 1, with the 53 bits that a float64 can hold.
func unit(hash uint64) float64 { return float64(hash>>11) / (1 << 53) }

// baseLatency returns the latency without the variation by Scenario.Uneven.
func (p *Plan) baseLatency(from, to int) time.Duration {
	a, b := &p.PeerPlans[from], &p.PeerPlans[to]
	if len(p.regionLatency) > 0 && a.Region >= 0 && b.Region >= 0 {
		if d := p.regionLatency[a.Region*len(p.Regions)+b.Region]; d >= 0 {
			return d
		}
	}
	return (a.Latency + b.Latency).D() / 2
}

// TxCount returns the number of transactions in a block, by the block's number from 0: as many as fit into
// the block's size, but at least one.
func (p *Plan) TxCount(block int) int {
	size := p.Load.BlockSizes[block%len(p.Load.BlockSizes)]
	return max(1, int(size/p.Load.TxSize))
}

// BodyBytes returns the size of a block's body, which is the total size of its transactions. It is up to
// tx_size smaller than the block's planned size, or larger if a single transaction is larger.
func (p *Plan) BodyBytes(block int) int { return p.TxCount(block) * int(p.Load.TxSize) }

// Warm says whether a peer has a transaction in its pool before the block with the transaction is made.
// Tx is the transaction's index in the block. The result depends only on the seed and the arguments, so
// all worlds have the same pools. The orderer that makes the block has all transactions; no other peer has a young one.
func (p *Plan) Warm(block, peer, tx int) bool {
	warm := p.PeerPlans[peer].Warm.Of(block)
	switch {
	case peer == 0 && p.Orderers == 1:
		return true
	case p.Young(block, tx):
		return false
	case warm >= 1:
		return true
	case warm <= 0:
		return false
	}
	h := Mix(Mix(p.Seed^uint64(block)<<32) ^ uint64(peer)<<32 ^ uint64(tx))
	return unit(h) < warm
}

// Kind describes how a block differs from the scenario's other blocks: by its size, and by how warm the
// pools are. It returns "" if all blocks are alike.
func (p *Plan) Kind(block int) string {
	if p.Load.TxRate > 0 {
		return ""
	}
	var kind []string
	if sizes := p.Load.BlockSizes; varies(sizes) {
		kind = append(kind, sizes[block%len(sizes)].String())
	}
	if warm := p.Load.Warm; varies(warm) && warm.Of(block) == 0 {
		kind = append(kind, "cold")
	} else if varies(warm) {
		kind = append(kind, fmt.Sprint("warm ", warm.Of(block)))
	}
	return strings.Join(kind, ", ")
}

// varies says whether a list has more than one value.
func varies[T comparable](list []T) bool {
	return slices.ContainsFunc(list, func(v T) bool { return v != list[0] })
}

// Young says whether a transaction, given by its index in a block, reached the orderer just before the
// block was made.
func (p *Plan) Young(block, tx int) bool {
	if p.Load.Young <= 0 {
		return false
	}
	h := Mix(Mix(p.Seed^uint64(block)<<32^0x796f756e67) ^ uint64(tx))
	return unit(h) < p.Load.Young
}

// Quiet returns the time of the last event: no block and no fault disturbs the network after it.
// Checks.Reach counts from this time.
func (p *Plan) Quiet() time.Duration {
	var quiet time.Duration
	if n := len(p.Events); n > 0 {
		quiet = p.Events[n-1].At
	}
	if p.Load.TxRate > 0 {
		quiet = max(quiet, (p.Load.First + Duration(p.Load.Blocks)*p.Load.Every).D())
	}
	return quiet
}

// End returns the longest time that a run may take: the scenario's duration, or by default Checks.Reach
// after Quiet.
func (p *Plan) End() time.Duration {
	return cmp.Or(p.Duration.D(), p.Quiet()+p.Checks.Reach.D())
}

// Alive says whether a peer runs at a time, after the events of that time.
func (p *Plan) Alive(peer int, at time.Duration) bool {
	alive, _ := p.state(peer, at)
	return alive
}

// Reachable says whether a peer runs at a time and is in the orderers' partition, after the events of that
// time. The orderers themselves may be down, since other peers have their blocks.
func (p *Plan) Reachable(peer int, at time.Duration) bool {
	alive, partition := p.state(peer, at)
	return alive && partition == p.OrderersPartition(at)
}

// state returns whether a peer runs at a time, and the fault that separates it from the others; -1: none.
// Peers that the same fault separates reach each other.
func (p *Plan) state(peer int, at time.Duration) (alive bool, partition int) {
	alive, partition = p.PeerPlans[peer].Joins == 0, -1
	for _, e := range p.Events {
		if e.At > at {
			break
		}
		if _, affected := slices.BinarySearch(e.Peers, peer); !affected {
			continue
		}
		switch e.Kind {
		case Kill:
			alive = false
		case Start:
			alive = true
		case Partition:
			partition = e.Fault
		case Heal:
			partition = -1
		}
	}
	return alive, partition
}
