// Package story tells how one block spread in a testnet, from its account, the lines of log_gossip and the testnet's actions.
//
// This package is for contributors.
package story

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/cmd/peer/internal/account"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/fresh"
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
	Push     *bool     `json:"push,omitempty"`     // the producer's mode had push; nil: unknown
	// GossipLogged means that all peers with the block have logged their pushes and pulls.
	GossipLogged bool   `json:"gossip_logged"`
	Peers        []Peer `json:"peers"`

	run             *account.Run
	wasLogGossipOff bool // at some peer with the block
}

// Peer is one peer's part in a story.
type Peer struct {
	Peer           int           `json:"peer"`
	Member         bool          `json:"member"`  // when the block was made
	Reached        bool          `json:"reached"` // it is known to have the block
	Via            arrival.Via   `json:"via,omitempty"`
	Unknown        account.Cause `json:"unknown,omitempty"`     // why its log does not tell the way
	From           *int          `json:"from,omitempty"`        // nil: nobody, or no peer of the testnet
	Arrived        *Millis       `json:"arrived_ms,omitempty"`  // when it had the whole block; nil: unknown
	Accepted       *Millis       `json:"accepted_ms,omitempty"` // when the block was final; nil: its log lacks the block
	Missed         bool          `json:"missed"`                // push should have brought it the block, and is known not to have
	Pushed         *Millis       `json:"pushed_ms,omitempty"`   // when it first pushed the block
	PushedTo       []int         `json:"pushed_to,omitempty"`
	DuplicatesFrom []int         `json:"duplicates_from,omitempty"`
	Pull           *Pull         `json:"pull,omitempty"` // the one that brought the block
	Away           *Absence      `json:"away,omitempty"`
	Fork           block.ID      `json:"fork,omitzero"` // the other block that it has accepted at this height

	hasPulledProposal bool // as an orderer does with a new leader's first block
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

func inMillis(d time.Duration) Millis { return Millis(d.Microseconds()) / 1000 }

func (s *Story) since(t time.Time) Millis { return inMillis(t.Sub(s.Made)) }

// ErrNotLogged means that no peer has logged the acceptance of a block.
var ErrNotLogged = errors.New("no log has block")

// Read returns the story of the block at a height, in the testnet in dir.
func Read(dir string, peers []local.Peer, height uint64) (*Story, error) {
	gossip := make([]*excerpt, len(peers))
	for i := range gossip {
		gossip[i] = newExcerpt(height)
	}
	run, err := account.ReadTestnet(dir, peers, func(peer int, line report.Line) { gossip[peer].add(line) })
	if err != nil {
		return nil, err
	}

	blocks := run.At(height)
	if len(blocks) == 0 {
		return nil, notLogged(run, height)
	}
	b := blocks[0]
	s := &Story{Height: height, ID: b.ID, Txs: b.Txs, Made: b.Made, Producer: b.Producer, GossipLogged: true, run: run}
	s.Push = wasPushOn(b, gossip)

	for peer, e := range gossip {
		part := run.Part(b, peer)
		p := s.partOf(peer, part)
		s.addGossip(&p, e)
		p.Away = s.absence(peer, part, b.Facts[0].Peer)
		p.hasPulledProposal = s.hasPulledProposal(p, e)
		p.Missed = s.isMissed(p, part)
		s.Peers = append(s.Peers, p)
		s.noteCoverage(p, part, e)
	}
	return s, nil
}

// notLogged explains why no log has a height.
func notLogged(run *account.Run, height uint64) error {
	if cause := run.WhyUnlogged(height); cause != "" {
		return fmt.Errorf("%w %d: %s", ErrNotLogged, height, cause)
	}
	if run.Height() == 0 {
		return fmt.Errorf("%w %d, or any other: submit a transaction first; a peer logs no block if log_level is above info", ErrNotLogged, height)
	}
	return fmt.Errorf("%w %d: the logs end at block %d", ErrNotLogged, height, run.Height())
}

// wasPushOn reports whether a block was pushed at all, or nil if that is unknown. The producer's mode decides it.
func wasPushOn(b *account.Block, gossip []*excerpt) *bool {
	for _, f := range b.Facts {
		if isPush(f.Via) {
			return new(true)
		}
	}

	var isOn *bool
	for peer, e := range gossip {
		s, _ := e.settingsAt(b.Made)
		if s.Mode != "" && (isOn == nil || b.IsBy(peer)) {
			isOn = new(s.Mode != fresh.PullOnly.String())
		}
	}
	return isOn
}

// isPush reports whether push has brought a block. Shards follow a pushed announcement.
func isPush(via arrival.Via) bool { return via == arrival.Push || via == arrival.Shards }

// partOf returns a peer's part, as far as the account has it.
func (s *Story) partOf(peer int, part account.Part) Peer {
	p := Peer{Peer: peer, Member: part.WasMember, Reached: part.Has, Unknown: part.Unknown, From: part.Sender, Fork: part.Fork}
	if s.isBy(peer) {
		p.Via = arrival.Own
	}

	f := part.Fact
	if f == nil {
		return p
	}
	p.Via = f.Via
	p.Accepted = new(inMillis(f.Latency))
	if f.Arrived != nil {
		p.Arrived = new(inMillis(*f.Arrived))
	}
	return p
}

func (s *Story) isBy(peer int) bool { return s.Producer != nil && *s.Producer == peer }

// addGossip adds what the lines of log_gossip say. Lines about other proposals at the block's height do not count.
func (s *Story) addGossip(p *Peer, e *excerpt) {
	id := s.ID.Short()
	for _, push := range e.pushes[id] {
		if p.Pushed == nil {
			p.Pushed = new(max(s.since(push.Time), 0)) // Made is a little late, since it follows from later lines
		}
		p.PushedTo = s.withNumbers(p.PushedTo, push.To)
	}
	p.DuplicatesFrom = s.withNumbers(nil, e.duplicates[id])

	pull, isLogged := e.pulls[id]
	if isLogged && p.Via == arrival.Pull {
		p.Pull = &Pull{Sent: s.since(pull.Time), Reason: pull.Reason, Tip: pull.Tip, Known: pull.Known}
	}
}

// hasPulledProposal reports whether a peer is an orderer that has pulled a new leader's first block. It ignores the push of such a block
// until it has the proposal, since any orderer can sign one.
func (s *Story) hasPulledProposal(p Peer, e *excerpt) bool {
	isProducer := func(id string) bool {
		leader := s.run.NumberOf(id)
		return s.Producer == nil || leader != nil && s.isBy(*leader)
	}
	isPushOn := s.Push != nil && *s.Push
	return isPushOn && p.Via == arrival.Pull && p.Away == nil && slices.ContainsFunc(e.newLeaders, isProducer)
}

// isMissed reports whether push is known to have failed at a peer.
func (s *Story) isMissed(p Peer, part account.Part) bool {
	isExpected := s.Push != nil && *s.Push && part.WasMember && !s.isBy(p.Peer)
	switch {
	case !isExpected || part.Unknown != "" || p.hasPulledProposal:
		return false
	case part.Fact == nil:
		return !part.Has && p.Pushed == nil // a peer that has passed the block on may only wait for the rest of it
	}
	return !isPush(p.Via)
}

// noteCoverage records whether a peer's log has all pushes that the peer may have made.
func (s *Story) noteCoverage(p Peer, part account.Part, e *excerpt) {
	mayHavePushed := part.WasMember && (part.Has || part.Unknown != "")
	if !mayHavePushed {
		return
	}

	at := s.Made
	if part.Fact != nil {
		at = part.Fact.Time
	}
	settings, isKnown := e.settingsAt(at)
	beginsInTime := !s.run.Logs[p.Peer].Began.After(s.Made)
	s.GossipLogged = s.GossipLogged && settings.LogGossip && beginsInTime
	s.wasLogGossipOff = s.wasLogGossipOff || isKnown && !settings.LogGossip
}

// withNumbers adds peers of the testnet to a sorted set.
func (s *Story) withNumbers(set []int, ids []string) []int {
	for _, id := range ids {
		if number := s.run.NumberOf(id); number != nil {
			set = append(set, *number)
		}
	}
	slices.Sort(set)
	return slices.Compact(set)
}
