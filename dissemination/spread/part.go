package spread

import (
	"iter"
	"math/bits"
	"slices"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

var parts = [...]message.Part{message.PartIDList, message.PartBody}

// bitset is a set of the numbers below a limit, usually of leaves.
type bitset []uint64

func newBitset(n int) bitset    { return make(bitset, (n+63)/64) }
func (s bitset) has(i int) bool { return s[i/64]>>(i%64)&1 != 0 }
func (s bitset) add(i int)      { s[i/64] |= 1 << (i % 64) }
func (s bitset) remove(i int)   { s[i/64] &^= 1 << (i % 64) }

// bitsetOf returns the numbers of some runs that are below a limit.
func bitsetOf(runs []message.Run, limit int) bitset {
	s := newBitset(limit)
	for _, r := range runs {
		for i := r.First; i < min(r.First+r.Count, limit); i++ {
			s.add(i)
		}
	}
	return s
}

func (s bitset) count() (total int) {
	for _, w := range s {
		total += bits.OnesCount64(w)
	}
	return total
}

// any reports whether the set contains any leaf of the span.
func (s bitset) any(span coding.Span) bool {
	for i := range span.Leaves {
		if s.has(span.First + i) {
			return true
		}
	}
	return false
}

// take removes the leaves of a span, and returns how many of them the set contained.
func (s bitset) take(span coding.Span) (n int) {
	for leaf := span.First; leaf < span.First+span.Leaves; leaf++ {
		if s.has(leaf) {
			s.remove(leaf)
			n++
		}
	}
	return n
}

// each calls f for each number, ascending.
func (s bitset) each(f func(int)) {
	for i, word := range s {
		for ; word != 0; word &= word - 1 { // clears the lowest bit
			f(64*i + bits.TrailingZeros64(word))
		}
	}
}

// codedPart is the state of a part of a coded block at this peer.
type codedPart struct {
	part       message.Part
	geometry   coding.Geometry
	received   bitset // leaves received as shards
	relayed    bitset // leaves relayed to all neighbours
	pooled     bitset // data symbols that the pool has; nil: unknown
	symbols    int    // number of data and parity symbols that this peer has, from shards and from the pool
	checked    int    // symbols at the last check of the progress (rescue.go)
	complete   bool   // this peer has the whole part
	rebuilding bool   // the driver is rebuilding the part
}

func newCodedPart(part message.Part, g coding.Geometry) *codedPart {
	return &codedPart{part: part, geometry: g, received: newBitset(g.Leaves()), relayed: newBitset(g.Leaves())}
}

// setComplete marks the part as complete.
func (c *codedPart) setComplete() { c.complete, c.rebuilding = true, false }

// has reports whether this peer can send a leaf: it has received the leaf, or the part is complete.
func (c *codedPart) has(leaf int) bool { return c.complete || c.received.has(leaf) }

// missing returns how many leaves of a span this peer lacks.
func (c *codedPart) missing(s coding.Span) (n int) {
	for i := range s.Leaves {
		if !c.has(s.First + i) {
			n++
		}
	}
	return n
}

// addSpan adds received leaves.
func (c *codedPart) addSpan(s coding.Span) {
	for leaf := s.First; leaf < s.First+s.Leaves; leaf++ {
		if !c.received.has(leaf) {
			c.received.add(leaf)
			c.symbols += c.missingSymbols(leaf)
		}
	}
}

// missingSymbols returns how many symbols of a leaf are not in the pool. Parity symbols never are.
func (c *codedPart) missingSymbols(leaf int) int {
	if c.pooled == nil || leaf >= c.geometry.DataLeaves() {
		return c.geometry.Leaf
	}
	n := 0
	for i := leaf * c.geometry.Leaf; i < (leaf+1)*c.geometry.Leaf; i++ {
		if !c.pooled.has(i) {
			n++
		}
	}
	return n
}

// setPooled records which data symbols the pool has.
func (c *codedPart) setPooled(pooled func(symbol int) bool) {
	c.pooled = newBitset(c.geometry.Data)
	for i := range c.geometry.Data {
		if pooled(i) {
			c.pooled.add(i)
		}
	}
	c.symbols = c.pooled.count()
	c.received.each(func(leaf int) { c.symbols += c.missingSymbols(leaf) })
}

// entry is a known block.
type entry struct {
	block         message.Block
	forest        *forest // the trees along which the shards travel if the network is not a full mesh
	firstSeen     time.Time
	list, body    *codedPart
	idListDecoded bool // the ID list is decoded, and body.pooled is known
	planned       int  // number of the body's leaves that the producer sends unrequested
	poolMisses    int  // number of the body's symbols that the pool lacked; all symbols until the ID list is decoded
	relayedBytes  int  // see spendShare
	isolatedPeers int  // result of view.isolatedPeers when the block became known
	isPrivate     bool // see KeepPrivate
	offeredLeaves int  // see sendAvailable

	bundleVotes int // positive if most new shards arrived in bundles (stream.go)

	completePeers map[wire.PeerID]bool // neighbours that have the whole block
	announcers    []wire.PeerID        // neighbours that announced the block before they had completed it, in order of arrival

	pace     pace
	retry    retry
	reports  reports
	repair   repair
	rescue   rescue
	poolWait poolWait
	pending  []*pendingRequest
	source   *sourceBlock // set if this peer produced the block
	stats    blockStats
}

// pace measures how fast new shards of a block arrive.
type pace struct {
	lastAt   time.Time     // when new shards last arrived
	interval time.Duration // moving average of the time between new shards
	queuedAt time.Time     // when shards of a lower block were last pushed
	busyAt   time.Time     // when many neighbours had last delivered shards of this or a lower block: see noteSender
	senders  []*neighbour  // those that have done so since
}

// retry is the state of this peer's requests for a block's shards.
type retry struct {
	open      []*request                // requests under way
	late      []*request                // requests that were not answered in time
	timeouts  int                       // number of requests that timed out and have not been answered since
	after     map[wire.PeerID]time.Time // when each peer may be asked again
	checkAt   time.Time                 // when to look for missing shards; zero: not scheduled
	askedOnce bool                      // requestEarly has been called for this block
}

// reports is the state of this peer's reports to a block's producer about missing leaves.
type reports struct {
	sentAt time.Time // when the last report was sent
	dueAt  time.Time // when the next report is due
	short  bool      // the producer has been told that the planned shards are not enough
}

// blockStats counts the received shards of a block.
type blockStats struct {
	messages       int                 // number of messages with new shards
	senders        map[wire.PeerID]int // number of messages with new shards by sender
	redundantBytes int                 // size of received shards that this peer already had
}

func (b *entry) part(part message.Part) *codedPart {
	if part == message.PartBody {
		return b.body
	}
	return b.list
}

// shardsOf returns the message that carries a span, without the data and the proof.
func (b *entry) shardsOf(part message.Part, s coding.Span) *message.Shards {
	g := b.part(part).geometry
	return &message.Shards{ShortBlockID: b.block.ShortID(), Part: part, Span: s, Bytes: s.Leaves * g.LeafBytes(), Hashes: g.ProofLen(s)}
}

// progress updates the pace when new shards arrive.
func (b *entry) progress(now time.Time) {
	if !b.pace.lastAt.IsZero() {
		limit := max(4*b.pace.interval, minSilence) // keeps a pause from distorting the average
		b.pace.interval += (min(now.Sub(b.pace.lastAt), limit) - b.pace.interval) / 4
	}
	b.pace.lastAt = now
}

// isCold reports whether the producer sends all data leaves unrequested.
func (b *entry) isCold() bool { return b.planned >= b.body.geometry.DataLeaves() }

// runsOf returns the first of some ascending leaves as runs, as many as fit into a message.
func runsOf(leaves iter.Seq[int]) (runs []message.Run) {
	for leaf := range leaves {
		if runs = appendRun(runs, leaf); len(runs) > message.MaxRuns {
			return runs[:message.MaxRuns]
		}
	}
	return runs
}

// appendRun adds a number to ascending runs. The number must be greater than all numbers in the runs.
func appendRun(runs []message.Run, i int) []message.Run {
	if n := len(runs); n > 0 && runs[n-1].First+runs[n-1].Count == i {
		runs[n-1].Count++
		return runs
	}
	return append(runs, message.Run{First: i, Count: 1})
}

func (b *entry) dropPeer(p wire.PeerID) {
	if b.source != nil {
		for _, part := range parts {
			delete(b.source.part(part).reports, p)
			delete(b.source.part(part).served, p)
		}
	}
	delete(b.retry.after, p)
	b.repair.forget(p)
	delete(b.completePeers, p)
	b.announcers = slices.DeleteFunc(b.announcers, func(q wire.PeerID) bool { return q == p })
	b.retry.open = slices.DeleteFunc(b.retry.open, func(req *request) bool { return req.to == p })
	b.pending = slices.DeleteFunc(b.pending, func(waiting *pendingRequest) bool { return waiting.from.id == p })
}

func (b *entry) deadline() time.Time {
	at := deadline.Earliest(b.retry.checkAt, b.repair.announceAt, b.rescue.at)
	if b.source != nil {
		at = deadline.Earliest(at, b.source.reviewAt)
	}
	for _, req := range b.retry.open {
		at = deadline.Earliest(at, req.deadline)
	}
	for _, waiting := range b.pending {
		at = deadline.Earliest(at, waiting.deadline)
	}
	return at
}
