// Package penalty decides when a peer is disconnected for its offences, and for how long it is refused.
// docs/spec/penalties.md has the rules.
//
// This package is for contributors.
package penalty

import (
	"fmt"
	"math"
	"time"

	"grapevine/p2p/wire"
)

// Offence is a kind of misbehaviour, for which a peer's score is lowered.
type Offence uint8

// The offences. Package p2p exports and describes them.
const (
	Forged Offence = iota
	Malformed
	Invalid
	Unasked
	Flooding
	Silent
	numOffences
)

// weights has the penalty points for each offence. Their ratios are guesses.
var weights = [numOffences]float64{Forged: 60, Malformed: 60, Invalid: 40, Unasked: 10, Flooding: 10, Silent: 4}

// String returns the offence's name, as logs and metrics spell it.
func (o Offence) String() string {
	return [...]string{"forged", "malformed", "invalid", "unasked", "flooding", "silent"}[o]
}

const (
	scoreLimit   = 100            // number of points at which a peer is disconnected
	scoreDecay   = 1.0 / 3        // number of points that expire per second: scoreLimit points expire in five minutes
	firstRefusal = time.Minute    // duration of the first refusal; each further one is twice as long
	maxRefusal   = time.Hour      // maximum duration of a refusal
	forgetAfter  = 24 * time.Hour // time without a refusal after which the next one counts as the first again
	maxScores    = 4096           // maximum number of stored scores; the least important one is evicted first
)

// Scores has the penalty points of peers. It is a core: the time is an argument. The zero value is ready, and allocates
// nothing before the first offence.
type Scores struct {
	peers map[wire.PeerID]*score
}

type score struct {
	points  float64       // number of points when they were last updated
	at      time.Time     // when points was last updated
	refusal time.Duration // duration of the last refusal; zero: never refused
	until   time.Time     // end of the last refusal
}

// Charge adds the points of an offence, and reports whether the peer has to be disconnected. A peer
// that is currently refused always has to be disconnected.
func (s *Scores) Charge(now time.Time, p wire.PeerID, o Offence) (disconnect bool) {
	c := s.peers[p]
	if c == nil {
		if s.peers == nil {
			s.peers = make(map[wire.PeerID]*score)
		}
		s.evict(now)
		c = &score{at: now}
		s.peers[p] = c
	}
	c.points = c.decayed(now) + weights[o]
	c.at = now
	if now.Before(c.until) {
		return true
	}
	if c.points < scoreLimit {
		return false
	}
	if c.refusal == 0 || now.Sub(c.until) > forgetAfter {
		c.refusal = firstRefusal
	} else {
		c.refusal = min(2*c.refusal, maxRefusal)
	}
	c.points = scoreLimit / 2 // not zero: fewer offences suffice for the next refusal
	c.until = now.Add(c.refusal)
	return true
}

// Has reports whether a peer has a score.
func (s *Scores) Has(p wire.PeerID) bool { return s.peers[p] != nil }

// Refused reports whether a peer is currently refused.
func (s *Scores) Refused(now time.Time, p wire.PeerID) bool {
	c := s.peers[p]
	return c != nil && now.Before(c.until)
}

// Text returns the description of a peer's refusal for the Goodbye.
func (s *Scores) Text(now time.Time, p wire.PeerID) string {
	c := s.peers[p]
	if c == nil {
		return "refused"
	}
	return fmt.Sprintf("refused for %v", c.until.Sub(now).Round(time.Second))
}

// decayed returns the current number of points.
func (c *score) decayed(now time.Time) float64 {
	return math.Max(0, c.points-scoreDecay*now.Sub(c.at).Seconds())
}

// importance returns a score's rank for evict. Current refusals are more important than past refusals, and past refusals are
// more important than points.
func (c *score) importance(now time.Time) float64 {
	rank := c.decayed(now)
	if now.Before(c.until) {
		rank += scoreLimit * c.refusal.Minutes()
	} else if c.refusal > 0 && now.Sub(c.until) < forgetAfter {
		rank += c.refusal.Minutes()
	}
	return rank
}

// evict removes the least important score if the table is full. Among equally important scores, it removes the one of the
// peer with the lowest ID.
func (s *Scores) evict(now time.Time) {
	if len(s.peers) < maxScores {
		return
	}
	var least wire.PeerID
	lowest := math.Inf(1)
	for p, c := range s.peers { // the result does not depend on the map's order
		if rank := c.importance(now); rank < lowest || (rank == lowest && p < least) {
			least, lowest = p, rank
		}
	}
	delete(s.peers, least)
}
