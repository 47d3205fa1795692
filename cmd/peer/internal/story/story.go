// Package story tells how one block spread in a testnet, from the peers' logs and the record of the testnet's actions.
//
// This package is for contributors.
package story

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// Story is how one block spread. Peers are given by their numbers.
type Story struct {
	Height   uint64    `json:"height"`
	ID       block.ID  `json:"id"`
	Txs      int       `json:"txs"`
	Made     time.Time `json:"made"`
	Producer *int      `json:"producer,omitempty"` // nil: unknown
	// GossipLogged means that all peers with the block have logged their pushes and pulls.
	GossipLogged bool   `json:"gossip_logged"`
	Peers        []Peer `json:"peers"`

	numbers map[string]int // by peer ID
}

// Peer is one peer's part in a story.
type Peer struct {
	Peer           int         `json:"peer"`
	Via            arrival.Via `json:"via,omitempty"`         // unknown: its log lacks the block
	From           *int        `json:"from,omitempty"`        // nil: nobody, or no peer of the testnet
	Accepted       *Millis     `json:"accepted_ms,omitempty"` // nil: its log lacks the block
	Missed         bool        `json:"missed"`                // push has not brought it the block
	Pushed         *Millis     `json:"pushed_ms,omitempty"`   // when it first pushed the block
	PushedTo       []int       `json:"pushed_to,omitempty"`
	DuplicatesFrom []int       `json:"duplicates_from,omitempty"`
	Pull           *Pull       `json:"pull,omitempty"` // the one that brought the block
	Away           *Absence    `json:"away,omitempty"`
	Fork           block.ID    `json:"fork,omitzero"` // the other block that it has accepted at this height
}

// Pull is a pull with its digest.
type Pull struct {
	Sent   Millis   `json:"sent_ms"`
	Reason string   `json:"reason"`
	Tip    uint64   `json:"tip"`
	Known  []uint64 `json:"known"`
}

// Millis is the time since the block was made, in milliseconds.
type Millis float64

func (s *Story) since(t time.Time) Millis { return Millis(t.Sub(s.Made).Microseconds()) / 1000 }

// ErrNotLogged means that no peer has logged the acceptance of a block.
var ErrNotLogged = errors.New("no log has block")

// Read returns the story of the block at a height, in the testnet in dir.
func Read(dir string, peers []local.Peer, height uint64) (*Story, error) {
	actions, err := actionlog.Read(dir)
	if err != nil {
		return nil, err
	}
	logs := make([]*excerpt, len(peers))
	numbers := map[string]int{}
	for i, p := range peers {
		numbers[p.ID] = i
		logs[i], err = readExcerpt(p, height)
		if err != nil {
			return nil, err
		}
	}

	first := firstAcceptance(logs)
	if first == nil {
		return nil, notLogged(logs, height)
	}
	s := &Story{Height: height, ID: first.ID, Txs: first.Txs, Made: madeAt(logs, first), GossipLogged: true, numbers: numbers}
	s.Producer = s.producer(logs)

	for i, log := range logs {
		p := s.partOf(i, log)
		p.Away = s.absence(actions, i, first.Peer)
		s.Peers = append(s.Peers, p)

		if p.Accepted != nil && !log.hasGossip {
			s.GossipLogged = false
		}
	}
	return s, nil
}

// firstAcceptance returns the earliest acceptance in the logs, or nil.
func firstAcceptance(logs []*excerpt) (first *report.Fact) {
	for _, log := range logs {
		if log.accepted == nil {
			continue
		}
		if first == nil || log.accepted.Time.Before(first.Time) {
			first = log.accepted
		}
	}
	return first
}

// madeAt returns when a block was made. A line is written some time after its latency was measured, so the earliest
// result is the best.
func madeAt(logs []*excerpt, first *report.Fact) time.Time {
	var times []time.Time
	for _, log := range logs {
		f := log.accepted
		if f != nil && f.ID == first.ID {
			times = append(times, f.Time.Add(-f.Latency))
		}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// notLogged explains why no log has a height.
func notLogged(logs []*excerpt, height uint64) error {
	var last uint64
	for _, log := range logs {
		last = max(last, log.lastHeight)
	}

	const omission = "a peer omits blocks if log_level is above info, or if log_blocks is summary"
	switch {
	case last == 0:
		return fmt.Errorf("%w %d, or any other: submit a transaction first; %s", ErrNotLogged, height, omission)
	case last < height:
		return fmt.Errorf("%w %d: the logs end at block %d", ErrNotLogged, height, last)
	}
	return fmt.Errorf("%w %d: %s", ErrNotLogged, height, omission)
}

// producer returns the peer that has made the block. If that was killed before it accepted the block, the first hop names it.
func (s *Story) producer(logs []*excerpt) (number *int) {
	for i, log := range logs {
		f := log.accepted
		switch {
		case f == nil || f.ID != s.ID:
		case f.Via == arrival.Own:
			return &i
		case f.Via != arrival.CatchUp && f.Hop == 0:
			number = s.numberOf(f.From)
		}
	}
	return number
}

// partOf returns what a peer's log says about the block. Lines about other proposals at its height do not count.
func (s *Story) partOf(peer int, log *excerpt) Peer {
	p := Peer{Peer: peer}
	f := log.accepted
	switch {
	case f == nil:
	case f.ID != s.ID:
		p.Fork = f.ID
	default:
		p.Via = f.Via
		p.From = s.numberOf(f.From)
		p.Accepted = new(s.since(f.Time))
	}
	isProducer := s.Producer != nil && *s.Producer == peer
	p.Missed = !isProducer && !slices.Contains([]arrival.Via{arrival.Own, arrival.Push, arrival.Shards}, p.Via)

	id := s.ID.Short()
	for _, push := range log.pushes[id] {
		if p.Pushed == nil {
			p.Pushed = new(s.since(push.Time))
		}
		p.PushedTo = s.withNumbers(p.PushedTo, push.To)
	}
	p.DuplicatesFrom = s.withNumbers(nil, log.duplicates[id])

	pull, isLogged := log.pulls[id]
	if isLogged && p.Via == arrival.Pull {
		p.Pull = &Pull{Sent: s.since(pull.Time), Reason: pull.Reason, Tip: pull.Tip, Known: pull.Known}
	}
	return p
}

// numberOf returns the number of a peer, or nil if it is not of the testnet.
func (s *Story) numberOf(id string) *int {
	number, isKnown := s.numbers[id]
	if !isKnown {
		return nil
	}
	return &number
}

// withNumbers adds peers of the testnet to a sorted set.
func (s *Story) withNumbers(set []int, ids []string) []int {
	for _, id := range ids {
		if number := s.numberOf(id); number != nil {
			set = append(set, *number)
		}
	}
	slices.Sort(set)
	return slices.Compact(set)
}
