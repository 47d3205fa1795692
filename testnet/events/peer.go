package events

import (
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/deadline"
	"grapevine/internal/p2p/fec"
	"grapevine/internal/p2p/penalty"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// driver runs the protocol core of one peer and carries out the core's effects.
type driver interface {
	peerUp(now time.Time, other *peer)
	peerDown(now time.Time, other *peer)
	// heightReported passes on the height in a neighbour's membership record.
	heightReported(now time.Time, other *peer, height uint64)
	// setMembers sets the number of members in the network.
	setMembers(n int)
	// propose makes the peer propose a block.
	propose(w *world, b *simBlock)
	// deadline returns when tick is due; the zero time means never.
	deadline() time.Time
	tick(now time.Time)
	// applyEffects carries out the core's pending effects, and says whether there were any.
	applyEffects(w *world) bool
	// duplicateBytes returns the bytes of duplicate block bodies.
	duplicateBytes() int64
}

// peer is a simulated node: a protocol driver, a membership core, and access links. Its first fields are those
// that each segment needs.
type peer struct {
	number    int
	partition int // packets pass only between peers with the same value
	alive     bool
	linkLoss  float64 // probability with which the peer's link loses a packet to the peer
	loss      float64 // probability with which faults lose a packet to or from the peer
	jitter    int64   // the maximum additional delay of a segment to the peer, in nanoseconds
	received  int64   // bytes on the wire, without heartbeats
	sent      int64
	up, down  accessLink

	flows      []*flow // to its neighbours, ascending by their numbers
	neighbours []int32 // the numbers of the neighbours, in the same order
	nextFlow   int     // index of the flow after the last one that was looked for: most messages go to all neighbours in turn
	driver     driver  // since the peer's last start; nil: it never started
	tip        block.Tip
	pool       txPool  // empty without users' transactions
	wakeAt     instant // when the timer fires; 0: it is not set

	meter      fec.Meter
	scores     penalty.Scores // of other peers, since the peer's last start
	id         wire.PeerID
	joins      instant // when it first starts; 0: at the beginning
	since      instant // when it last started, or last changed its partition
	extraDelay int64   // nanoseconds that faults add to the latency to and from the peer
	behaviour  string  // the kind of the fault that makes the peer hostile now; "": it is honest
	// lacksForests makes the peer spread shards as peers before p2p.VersionBFT do. Only tests set it.
	lacksForests bool

	key    block.PublicKey  // in membership; zero in a static topology
	member *membership.Core // nil in a static topology

	recordHeight uint64    // the height in the peer's record
	nextRecord   time.Time // when the peer next updates its record

	linked         int64   // the total lifetime of its connections until linkedUntil, in nanoseconds
	linkedUntil    instant // when linked was last updated
	pastDuplicates int64   // bytes of duplicate block bodies before the peer's last start
}

// idOf returns the ID of the peer with a number.
func idOf(number int) wire.PeerID { return wire.PeerID(fmt.Sprintf("p%06d", number)) }

// peer returns the peer with an ID; nil: the ID is empty.
func (w *world) peer(id wire.PeerID) *peer {
	if id == "" {
		return nil
	}
	number := 0
	for _, digit := range id[1:] {
		number = 10*number + int(digit-'0')
	}
	return w.peers[number]
}

// flow returns the flow to a neighbour; nil: the peers are not connected.
func (p *peer) flow(to int) *flow {
	i, ok := p.nextFlow, true
	if i >= len(p.neighbours) || p.neighbours[i] != int32(to) {
		if i, ok = slices.BinarySearch(p.neighbours, int32(to)); !ok {
			return nil
		}
	}
	p.nextFlow = i + 1
	return p.flows[i]
}

// send sends a message to a neighbour. It returns false when the message was dropped.
func (p *peer) send(w *world, to *peer, l wire.Lane, size int64, what payload) bool {
	f := p.flow(to.number)
	return f != nil && f.send(w, l, size, what)
}

// begin starts a peer, with new cores and its old ledger.
func (p *peer) begin(w *world) {
	p.scores = penalty.Scores{}
	p.alive, p.since, p.wakeAt = true, w.now, 0
	p.meter = fec.Meter{}
	w.starts++
	if p.driver != nil {
		p.pastDuplicates += p.driver.duplicateBytes()
	}
	p.driver = w.newDriver(w, p, w.seedOf(p))
	p.driver.setMembers(len(w.peers))
	w.closeOldConnections(p)
	w.topology.peerStarted(w, p)
	p.applyEffects(w)
}

// end crashes a peer. All messages that it was sending are lost.
func (p *peer) end() {
	p.alive = false
	for _, f := range p.flows {
		f.dead = true
	}
}

// handle implements handler: the timer of the peer's cores has fired.
func (p *peer) handle(w *world) {
	if w.now != p.wakeAt { // the timer was reset after this event was queued
		return
	}
	p.wakeAt = 0
	if !p.alive {
		return
	}
	now := w.time()
	p.driver.tick(now)
	if deadline.Due(w.topology.deadline(p), now) {
		w.topology.tick(w, p)
	}
	p.applyEffects(w)
}

// applyEffects carries out the cores' effects until there are none left, and sets the timer.
func (p *peer) applyEffects(w *world) {
	if !p.alive {
		return
	}
	for {
		acted := p.driver.applyEffects(w)
		if !w.topology.applyEffects(w, p) && !acted {
			break
		}
	}
	p.setTimer(w)
	w.checker.afterEvent(w, p)
}

// setTimer makes the peer's timer fire when a core is next due, unless it fires earlier anyway.
func (p *peer) setTimer(w *world) {
	at := deadline.Earliest(p.driver.deadline(), w.topology.deadline(p))
	if at.IsZero() {
		return
	}
	next := max(at.UnixNano()-w.start, w.now)
	if p.wakeAt == 0 || next < p.wakeAt {
		p.wakeAt = next
		w.schedule(p, next, p)
	}
}

// accept appends the next block to the peer's chain. The facts say how the block arrived.
func (p *peer) accept(w *world, b *simBlock, facts arrival.Facts) {
	if b.height > uint64(len(w.blocks)) { // the first peer accepts the block, of which several orderers have made the seal
		w.blocks = append(w.blocks, b)
		w.recount()
	}
	p.tip = w.tipAt(b)
	if facts.From != "" && facts.Via != arrival.CatchUp && p.member != nil {
		p.member.DeliveredFirst(w.peer(facts.From).key)
	}
	w.accepted(p, arrival.Accepted{Height: b.height, ID: b.id, Bytes: b.bytes, Latency: time.Duration(w.now - b.at), At: w.time(), Facts: facts})
}
