// Package account derives from the peers' logs what is known of each block: its producer, who was a member then, and how and when it came
// to each peer. Stories, reports and replays show what it has worked out. docs/account.md defines the facts, and web/files/account.js
// derives the same ones from the API.
//
// This package is for contributors.
package account

import (
	"cmp"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/report"
)

// Run is the account of all blocks in the logs of a network. Peers are given by their numbers.
type Run struct {
	Logs     []*Log             // by peer
	Blocks   []*Block           // by height; at a fork, by their first acceptance
	Actions  []actionlog.Action // of a testnet
	Warnings []string           // about files and lines that were left out, and files that may belong together

	numbers map[string]int // by peer ID
}

// Block is the account of one block.
type Block struct {
	Height     uint64
	ID         block.ID
	Txs, Bytes int
	Made       time.Time
	Producer   *int // nil: unknown, or none of the peers
	// Facts has each peer's first acceptance, in the order of time. Their ways, producers and newcomers are corrected by what all logs say.
	Facts []report.Fact
}

// Part is one peer's part in the account of a block.
type Part struct {
	Fact      *report.Fact // nil: its log lacks the block
	Sender    *int         // nil: nobody, unknown, or none of the peers
	WasMember bool
	Has       bool     // the block is known to have reached it, or its chain to have passed the block
	Unknown   Cause    // why its way is unknown; empty: it is known, or the block has not reached the peer
	Fork      block.ID // the other block that it has accepted at this height
}

// newRun derives the accounts from logs that have been read.
func newRun(logs []*Log, actions []actionlog.Action) *Run {
	r := &Run{Logs: logs, Actions: actions, numbers: map[string]int{}}
	for peer, log := range logs {
		if log.ID != "" {
			r.numbers[log.ID] = peer
		}
	}

	r.Blocks = blocksOf(logs)
	r.findJoins()
	for _, b := range r.Blocks {
		r.correct(b)
	}
	return r
}

// blocksOf groups the acceptances by block. A peer that is killed before it has stored a block accepts it again, which does not count.
func blocksOf(logs []*Log) (blocks []*Block) {
	byID := map[block.ID]*Block{}
	for _, log := range logs {
		for _, f := range log.facts {
			// A line is written some time after its latency was measured, so the earliest result is the best.
			made := f.Time.Add(-f.Latency)

			b := byID[f.ID]
			if b == nil {
				b = &Block{Height: f.Height, ID: f.ID, Txs: f.Txs, Bytes: f.Bytes, Made: made}
				byID[f.ID] = b
				blocks = append(blocks, b)
			} else if b.Facts[len(b.Facts)-1].Peer == f.Peer {
				continue
			}
			if made.Before(b.Made) {
				b.Made = made
			}
			b.Facts = append(b.Facts, f)
		}
	}

	for _, b := range blocks {
		slices.SortStableFunc(b.Facts, func(x, y report.Fact) int { return x.Time.Compare(y.Time) })
	}
	slices.SortStableFunc(blocks, func(a, b *Block) int {
		return cmp.Or(cmp.Compare(a.Height, b.Height), a.Facts[0].Time.Compare(b.Facts[0].Time))
	})
	return blocks
}

// findJoins completes Log.Joined for the logs that lack the mark of the first start. Each source gives a time that is not after it.
func (r *Run) findJoins() {
	for _, log := range r.Logs {
		log.joinedNotBefore(log.joinOfOlderRelease())
	}
	for _, a := range r.Actions {
		for _, peer := range a.Peers {
			if a.Kind == actionlog.Add && peer >= 0 && peer < len(r.Logs) {
				r.Logs[peer].joinedNotBefore(a.Time)
			}
		}
	}
	for _, b := range r.Blocks {
		for _, f := range b.Facts {
			if f.Newcomer {
				r.Logs[f.Peer].joinedNotBefore(b.Made.Add(time.Microsecond))
			}
		}
	}
}

// correct finds a block's producer, and makes its facts agree with that and with the joins.
func (r *Run) correct(b *Block) {
	var producerID string
	b.Producer, producerID = r.producerOf(b)

	for i := range b.Facts {
		f := &b.Facts[i]
		f.Producer = producerID
		f.Newcomer = !r.wasMember(f.Peer, b)
		if f.Via == arrival.Own && !b.IsBy(f.Peer) {
			f.Via = arrival.Unknown
		}
	}
}

// producerOf returns the number and the ID of a block's producer, as far as they are known.
func (r *Run) producerOf(b *Block) (number *int, id string) {
	for _, f := range b.Facts {
		isUnnamedProducer := f.Producer != "" && f.Via == arrival.Own && r.Logs[f.Peer].ID == ""
		if isUnnamedProducer {
			return &f.Peer, f.Producer
		}
		id = cmp.Or(id, f.Producer)
	}
	if id != "" {
		return r.NumberOf(id), id
	}

	number = r.onlySource(b)
	if number == nil {
		return nil, ""
	}
	return number, r.Logs[*number].ID
}

// onlySource returns the only peer that has spread a block as its own, or nil. Older releases do not log the header's producer, and each
// orderer that spreads a block again calls it its own. A source that was killed before it accepted the block is named by the first hop.
func (r *Run) onlySource(b *Block) *int {
	var sources []int
	for _, f := range b.Facts {
		sender := r.NumberOf(f.From)
		switch {
		case f.Via == arrival.Own:
			sources = append(sources, f.Peer)
		case f.Via != arrival.CatchUp && f.Hop == 0 && sender != nil:
			sources = append(sources, *sender)
		}
	}

	slices.Sort(sources)
	if sources = slices.Compact(sources); len(sources) != 1 {
		return nil
	}
	return &sources[0]
}

// IsBy reports whether a peer is known to be the block's producer.
func (b *Block) IsBy(peer int) bool { return b.Producer != nil && *b.Producer == peer }

func (b *Block) factOf(peer int) *report.Fact {
	i := slices.IndexFunc(b.Facts, func(f report.Fact) bool { return f.Peer == peer })
	if i < 0 {
		return nil
	}
	return &b.Facts[i]
}

func (r *Run) wasMember(peer int, b *Block) bool { return !b.Made.Before(r.Logs[peer].Joined) }

// NumberOf returns the number of a peer, or nil if no log is of that peer.
func (r *Run) NumberOf(id string) *int {
	number, isKnown := r.numbers[id]
	if !isKnown {
		return nil
	}
	return &number
}

// At returns the blocks at a height. There are several only at a fork.
func (r *Run) At(height uint64) []*Block {
	first, _ := slices.BinarySearchFunc(r.Blocks, height, func(b *Block, h uint64) int { return cmp.Compare(b.Height, h) })
	end := first
	for end < len(r.Blocks) && r.Blocks[end].Height == height {
		end++
	}
	return r.Blocks[first:end]
}

// Part returns a peer's part in the account of a block.
func (r *Run) Part(b *Block, peer int) Part {
	log := r.Logs[peer]
	p := Part{Fact: b.factOf(peer), WasMember: r.wasMember(peer, b)}
	if p.Fact != nil {
		p.Has = true
		p.Sender = r.NumberOf(p.Fact.From)
		if p.Fact.Via == arrival.Unknown {
			p.Unknown = Unrecorded
		}
		return p
	}

	for _, other := range r.At(b.Height) {
		if other.factOf(peer) != nil {
			p.Fork = other.ID
			return p
		}
	}

	isSender := log.ID != "" && slices.ContainsFunc(b.Facts, func(f report.Fact) bool { return f.From == log.ID })
	p.Unknown = log.whyUnlogged(b.Height)
	hasPassed := log.Height >= b.Height && p.Unknown != Snapshot
	p.Has = b.IsBy(peer) || isSender || hasPassed
	return p
}

// Height returns the greatest height that a peer is known to have reached.
func (r *Run) Height() (height uint64) {
	for _, log := range r.Logs {
		height = max(height, log.Height)
	}
	return height
}

// Last returns the blocks at the n highest heights, or all blocks if n is 0.
func (r *Run) Last(n int) []*Block {
	if n == 0 {
		return r.Blocks
	}
	first := len(r.Blocks)
	for ; n > 0 && first > 0; n-- {
		first -= len(r.At(r.Blocks[first-1].Height))
	}
	return r.Blocks[first:]
}

// Rows returns the rows of a report for some blocks.
func (r *Run) Rows(blocks []*Block) []report.Block {
	members := map[block.ID]int{}
	for _, b := range blocks {
		for peer := range r.Logs {
			if r.wasMember(peer, b) {
				members[b.ID]++
			}
		}
	}

	rows := report.Merge(Facts(blocks))
	for i := range rows {
		rows[i].Members = members[rows[i].ID]
	}
	return rows
}

// Facts returns the facts of some blocks, for package report.
func Facts(blocks []*Block) (facts []report.Fact) {
	for _, b := range blocks {
		facts = append(facts, b.Facts...)
	}
	return facts
}
