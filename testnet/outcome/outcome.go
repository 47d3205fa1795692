// Package outcome has the result of a scenario's run, for all worlds: when and how each block
// reached each peer, and the traffic.
//
// This package is for people who test networks or study gossip protocols.
//
//	a world ──▶ Recorder ──▶ Outcome ─┬─▶ Row: figures, and tables of them
//	scenario.Plan ────────────────────┴─▶ Judge: checks of every run's invariants and of the
//	                                      scenario's bounds
//
// Package report computes figures from logs. Package ledgers compares the ledgers of running peers.
package outcome

import (
	"math"
	"slices"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

// Outcome is the result of one protocol's run. Times count from when the initial peers were connected.
type Outcome struct {
	Protocol string
	World    string
	Seed     uint64
	Blocks   []Block       // in the order in which they were made
	Arrivals []Arrival     // in order of time, including the producer's own acceptances
	Peers    []Peer        // by number
	Drops    []Drop        // in order of time
	Healed   time.Duration // when the last temporary fault ended
	End      time.Duration // when the run ended
	Noticed  time.Duration // see Row.Noticed; zero: unknown
	// Estimated is the largest relative error of the peers' estimates of the network's size at the end; nil:
	// unknown.
	Estimated *float64
	IdleTime  time.Duration // how long no block was in flight, since the first block; see Peer.IdleBytes
	// Standstill is the longest time in which transactions waited and no block was accepted. It is zero if there is one orderer.
	Standstill time.Duration
	// Leaders has the peer that each fault of the leader affected, by the fault's index in the scenario.
	Leaders map[int]int
	// Events are those of the plan. Leaders has the peers that they lack.
	Events   []scenario.Event
	Ordering string // see Row.Ordering
	// Requests has the users' acknowledged transactions in order of time, and Refused is the number of the others.
	Requests []Request
	Refused  int
	Refusals []Request         // the transactions that Refused counts
	LoadTime time.Duration     // for how long users submit transactions
	Loads    []scenario.TxLoad // by Request.Load
	LinkRate scenario.Rate     // see scenario.Plan.LinkRate; zero: the world has no simulated links
	// Backlog is the number of acknowledged transactions that still waited in a pool when the run's time was up.
	Backlog int
	// LostTxs describes the other acknowledged transactions that the chain does not have exactly once.
	LostTxs []string
	// NoChain says that the peers have no chain and no catch-up. A peer never gets a block that it
	// missed, and it may accept blocks out of order.
	NoChain bool
	// Sampled says that the traffic was read from the peers' metrics from time to time. The last
	// bytes before a peer's kill are missing, so the bytes sent and received may not balance.
	Sampled bool
	// Trace is a hash of all messages with their times; zero in a world that is not deterministic.
	Trace uint64
}

// Block is a block that the orderer made.
type Block struct {
	Height uint64
	ID     block.ID
	Bytes  int           // size of the body
	At     time.Duration // the time in the header
	Kind   string        // blocks of each kind have their own figures; see scenario.Plan.Kind
}

// Arrival is the acceptance of a block by a peer.
type Arrival struct {
	Peer   int
	Height uint64
	ID     block.ID
	At     time.Duration // when it was accepted
	Via    arrival.Via
	From   int // the peer that first announced or sent the block; -1: none, or unknown
	Hop    int // -1: unknown
	// CompletedAt is when the peer had the whole block, which may not have been final. Zero: unknown.
	CompletedAt time.Duration `json:",omitempty"`
}

// Peer is a peer's state at the end of the run, and its traffic from just before the first block until one
// second after the last acceptance.
type Peer struct {
	Class    string // peers of each class have their own figures
	Alive    bool   // the peer runs, and no partition separates it from the orderer
	Hostile  bool   // the peer is malicious at some time
	Height   uint64
	ID       block.ID // of the block at Height
	Downtime []Span   // when the peer was down, in order; written by Down and Up
	// Durable has when each block became durable at the peer, by height from 1. Only runs with users' transactions have it.
	Durable []time.Duration
	// Received and Sent are bytes. The packet world counts UDP payload. The event world counts
	// encoded frames with the overhead of their datagrams. With processes it is encoded frames plus 5 %.
	Received, Sent int64
	// IdleBytes is the part of Received while no block was in flight. Such a time begins a second after
	// all peers have the last block, and ends when the next block is made.
	IdleBytes int64
	// DuplicateBytes is the bytes of duplicate block bodies.
	DuplicateBytes int64
	// Forged is how many forged shards from this peer the others refused.
	Forged int
}

// Span is a period of time, without its end To.
type Span struct{ From, To time.Duration }

// Forever is the end of a span without an end.
const Forever = time.Duration(math.MaxInt64)

// Down records that the peer is down from a time on, after a crash or before it joins.
func (p *Peer) Down(at time.Duration) {
	if n := len(p.Downtime); n == 0 || p.Downtime[n-1].To != Forever {
		p.Downtime = append(p.Downtime, Span{at, Forever})
	}
}

// Up records that the peer started at a time.
func (p *Peer) Up(at time.Duration) {
	if n := len(p.Downtime); n > 0 && p.Downtime[n-1].To == Forever {
		p.Downtime[n-1].To = at
	}
}

// IsUp says whether the peer ran at a time.
func (p *Peer) IsUp(at time.Duration) bool {
	return !slices.ContainsFunc(p.Downtime, func(s Span) bool { return s.From <= at && at < s.To })
}

// wasUp says whether the peer ran at any moment of a period.
func (p *Peer) wasUp(from, to time.Duration) bool {
	return !slices.ContainsFunc(p.Downtime, func(s Span) bool { return s.From <= from && to <= s.To })
}

// Drop says that a peer closed its connection to a neighbour because of the neighbour's offences. An honest
// peer commits none.
type Drop struct {
	Peer, Dropped int
	At            time.Duration
	Why           string
}

// New returns the outcome for a run that has not started.
func New(plan *scenario.Plan, world, protocol string) *Outcome {
	o := &Outcome{Protocol: protocol, World: world, Seed: plan.Seed, Peers: make([]Peer, len(plan.PeerPlans))}
	o.Ordering = plan.OrderingProtocol()
	o.Events = slices.Clone(plan.Events)
	o.Loads = plan.TxLoads()
	if len(o.Loads) > 0 {
		o.LoadTime = o.Loads[0].For.D()
	}
	if world != scenario.Processes {
		o.LinkRate = plan.LinkRate()
	}

	for i, p := range plan.PeerPlans {
		o.Peers[i].Class, o.Peers[i].Hostile = p.Class, p.Hostile
		if p.Joins > 0 {
			o.Peers[i].Down(0)
		}
	}
	return o
}

// Traffic is a peer's traffic up to some moment, in bytes; see Peer.
type Traffic struct {
	Received, Sent, DuplicateBytes int64
	InFlight                       int64 // bytes that others have sent to the peer and that have not arrived
}

// Since returns the traffic after an earlier moment. It excludes bytes that were in flight at that moment.
func (t Traffic) Since(from Traffic) Traffic {
	return Traffic{Received: max(0, t.Received-from.Received-from.InFlight), Sent: t.Sent - from.Sent, DuplicateBytes: t.DuplicateBytes - from.DuplicateBytes}
}

// SetTraffic sets the peer's traffic in the run.
func (p *Peer) SetTraffic(t Traffic) {
	p.Received, p.Sent, p.DuplicateBytes = t.Received, t.Sent, t.DuplicateBytes
}

// Recorder records the events of a run in an outcome. Its methods are safe for concurrent use.
type Recorder struct {
	Numbers map[wire.PeerID]int // the peers' numbers, by ID
	Traffic func() []Traffic    // returns each peer's traffic so far

	mu        sync.Mutex
	began     time.Time        // guarded by mu; when the run's time began
	plan      *scenario.Plan   // guarded by mu
	out       *Outcome         // guarded by mu; nil: nothing is recorded
	made      map[block.ID]int // guarded by mu; index in Outcome.Blocks
	idle      bool             // guarded by mu; no block is in flight
	idleSince time.Duration    // guarded by mu; when idle became true
	idleFrom  []Traffic        // guarded by mu; the peers' traffic at idleSince
}

// Begin starts to record into an outcome. The run's times count from now.
func (r *Recorder) Begin(plan *scenario.Plan, out *Outcome, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.plan, r.out, r.began, r.idle, r.made = plan, out, now, false, map[block.ID]int{}
}

// End stops recording and returns the outcome.
func (r *Recorder) End() *Outcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.out
	r.out = nil
	return out
}

// Number returns the number of another peer. It returns -1 when the ID is unknown, or when it is the ID of the
// first peer itself.
func (r *Recorder) Number(peer int, other wire.PeerID) int {
	if n, known := r.Numbers[other]; known && n != peer {
		return n
	}
	return -1
}

// Accepted records that a peer has accepted a block. The producer's own acceptance adds the block to the
// outcome. If there are several orderers, the first acceptance does, since other peers may accept the block before its
// producer.
func (r *Recorder) Accepted(peer int, a arrival.Accepted) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out == nil {
		return
	}
	at := a.At.Sub(r.began)
	i, known := r.made[a.ID]
	switch {
	case !known && (a.Via == arrival.Own || r.plan.Orderers > 1):
		r.endIdle(at)
		r.made[a.ID] = len(r.out.Blocks)
		r.out.Blocks = append(r.out.Blocks, Block{Height: a.Height, ID: a.ID, Bytes: a.Bytes, At: at - a.Latency, Kind: r.plan.Kind(len(r.out.Blocks))})
	case a.Via == arrival.Own: // the producer's latency is exact, since it needs no estimate of a clock's offset
		r.out.Blocks[i].At = at - a.Latency
	}

	x := Arrival{Peer: peer, Height: a.Height, ID: a.ID, At: at, Via: a.Via, From: r.Number(peer, a.From), Hop: a.Hop}
	if !a.CompletedAt.IsZero() {
		x.CompletedAt = a.CompletedAt.Sub(r.began)
	}
	r.out.Arrivals = append(r.out.Arrivals, x)
}

// Proposed records that a block is in flight from now on. It is necessary only if there are several orderers, since no peer
// accepts their block before it has spread.
func (r *Recorder) Proposed(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out != nil {
		r.endIdle(now.Sub(r.began))
	}
}

// endIdle ends a period in which no block was in flight.
func (r *Recorder) endIdle(at time.Duration) {
	if !r.idle {
		return
	}
	r.idle = false
	r.out.IdleTime += at - r.idleSince
	for i, t := range r.Traffic() {
		r.out.Peers[i].IdleBytes += t.Received - r.idleFrom[i].Received
	}
}

// Incomplete says whether a running peer lacks the last block.
func (r *Recorder) Incomplete(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	has := map[int]bool{} // by peer: it has the last block
	for _, a := range r.out.Arrivals {
		if a.Height >= r.out.Blocks[len(r.out.Blocks)-1].Height {
			has[a.Peer] = true
		}
	}
	for i := range r.out.Peers {
		if !has[i] && r.out.Peers[i].IsUp(now.Sub(r.began)) {
			return true
		}
	}
	return false
}

// Idle records that no block is in flight from now on, with the peers' traffic so far.
func (r *Recorder) Idle(now time.Time, traffic []Traffic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.idle {
		r.idle, r.idleSince, r.idleFrom = true, now.Sub(r.began), traffic
	}
}

// Dropped records that a peer closed its connection to another because of its offences.
func (r *Recorder) Dropped(peer int, other wire.PeerID, now time.Time, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out != nil {
		r.out.Drops = append(r.out.Drops, Drop{Peer: peer, Dropped: r.Number(peer, other), At: now.Sub(r.began), Why: why})
	}
}

// Tip returns the number of blocks made, and the height of the last one.
func (r *Recorder) Tip() (blocks int, height uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out == nil || len(r.out.Blocks) == 0 {
		return 0, 0
	}
	return len(r.out.Blocks), r.out.Blocks[len(r.out.Blocks)-1].Height
}
