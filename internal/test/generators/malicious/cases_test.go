package malicious

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"grapevine/internal/test/generators/explore"
)

// The roles of the member.
const (
	plainMember       = "member"
	orderer           = "orderer" // one of four
	soleOrderer       = "sole orderer"
	formerOrderer     = "former orderer"
	formerSoleOrderer = "former sole orderer"
)

// setup describes a network. The member is peer 0, and the honest orderers follow.
type setup struct {
	Role       string
	Orderers   int      // 1 or 4, after the history
	BFT        bool     `json:",omitempty"` // four orderers use it, and not Raft
	History    uint64   // the height at which the case begins
	Keep       []uint64 // by peer that runs from the start: how many blocks it keeps; 0: all
	Neighbours int      `json:",omitempty"` // how many each peer selects, if the network is no full mesh
	Remote     bool     `json:",omitempty"` // the last of these peers has no link to the honest orderers, and is slow
	Disk       bool     `json:",omitempty"` // the honest orderers have data directories, and so can restart
	Strict     bool     `json:",omitempty"` // the member's penalties count; otherwise it has, in effect, any number of identities
	Writers    bool     `json:",omitempty"` // the genesis has a list of writers
	Lossy      bool     `json:",omitempty"` // the member's links lose packets, so small messages travel as pieces in both directions
	Equivocate bool     `json:",omitempty"` // a sole orderer signs variants of its headers, and may rightly halt the network

	Accomplices int `json:",omitempty"` // so many of the last peers of Keep act together with the member

	Lasting *conditions `json:",omitempty"` // of a case that measures harm
	State   *stateSetup `json:",omitempty"` // of a case about certified state
}

// archive is the peer that keeps all blocks, if any peer does.
const archive = 1

func (s setup) hasArchive() bool { return s.Keep[archive] == 0 }

// smallKeep is a number of blocks that a peer with a pruned ledger keeps.
const smallKeep = 2 * maxLifetime

// maxJoins is how many peers can join during a case.
const maxJoins = 3

// What the member does. All but the first four are habits, which apply to up to Count messages of Type, for Millis.
const (
	send       = "send"        // Count variants of recorded messages, within Millis
	sendSweeps = "send sweeps" // a series of variants of each of Count recorded messages
	mark       = "mark"        // Count markers, within Millis
	write      = "write"       // Count batches of payloads, also of keys that are no writers, within Millis
	vote       = "vote"        // a message of BFT that it constructs, after each one that it receives
	lead       = "lead"        // blocks of its own, instead of each one that its node proposes by BFT
	echo       = "echo"        // a variant of each message that it receives
	sweep      = "sweep"       // a series of variants of each message that it receives or sends
	replace    = "replace"     // a variant instead of each message that its node sends
	precede    = "precede"     // a variant before it
	follow     = "follow"      // a variant after it
	redirect   = "redirect"    // the message itself, to other peers
	delay      = "delay"       // the message itself, later, which reorders messages
	withhold   = "withhold"
)

// What clients and operators do. Afterwards the case waits for Millis.
const (
	submit      = "submit"       // Count transactions of Bytes, at Peer
	submitCold  = "submit cold"  // likewise, but only to the orderers' pools, so that peers need the block's body
	stop        = "stop"         // Peer
	start       = "start"        // all stopped peers
	restart     = "restart"      // Peer
	join        = "join"         // a new peer with the chain up to Height, which keeps Count blocks, trusts the block at Trust, and dials Peer
	outage      = "outage"       // Peer loses its packets for Count milliseconds
	prune       = "prune"        // Peer, to Count blocks
	changeRules = "change rules" // a limit
	dismiss     = "dismiss"      // an honest peer replaces the member as one of four orderers

	toggleWriter   = "toggle writer"   // the member's key is removed from the writers, or added again
	crown          = "crown"           // the honest leaders of BFT have outages, until the member leads
	expectProgress = "expect progress" // all peers start, Peer gets a transaction, and all that are acknowledged must be committed
)

type step struct {
	Do     string
	Type   string `json:",omitempty"`
	Peer   int    `json:",omitempty"` // for the member's steps, 0 means all
	Count  int    `json:",omitempty"`
	Millis int    `json:",omitempty"`
	Seed   uint64 `json:",omitempty"`
	Same   bool   `json:",omitempty"` // all variants have the same change
	Bytes  int    `json:",omitempty"`
	Height uint64 `json:",omitempty"`
	Trust  uint64 `json:",omitempty"`
}

func (s step) duration() time.Duration { return time.Duration(s.Millis) * time.Millisecond }

func makeSetup(rng *rand.Rand, bft bool) setup {
	s := setup{
		Role:     oneOf(rng, plainMember, plainMember, plainMember, orderer, orderer, orderer, soleOrderer, formerOrderer, formerSoleOrderer),
		Orderers: oneOf(rng, 1, 4, 4),
		History:  oneOf[uint64](rng, 10, 80, 340, 340), // the cores keep 256 blocks and seals
		Remote:   rng.IntN(2) == 0,
		Disk:     rng.IntN(6) == 0,
		Strict:   rng.IntN(6) == 0,
	}
	if s.BFT = bft; bft {
		s.Role, s.Orderers = oneOf(rng, orderer, orderer, orderer, orderer, orderer, plainMember, formerOrderer, formerSoleOrderer), 4
	}
	switch s.Role {
	case orderer, formerOrderer:
		s.Orderers = 4
	case soleOrderer:
		s.Orderers, s.Equivocate = 1, rng.IntN(2) == 0
	}
	peers := s.Orderers + 2 + rng.IntN(2)
	if rng.IntN(5) == 0 {
		s.Neighbours, peers = 4, 9
	}
	keeps := oneOf(rng, []uint64{0}, []uint64{0, smallKeep}, []uint64{smallKeep, smallKeep + 20})
	for range peers {
		s.Keep = append(s.Keep, oneOf(rng, keeps...))
	}
	s.Keep[archive] = keeps[0]
	return s
}

// blockTypes are the messages that carry a new block to a peer.
var blockTypes = []string{"Blocks.announce", "Blocks.seal", "Bodies.shards", "Bodies.fetch_reply"}

// maker makes the steps of a case.
type maker struct {
	*rand.Rand
	setup setup
	focus []string // types that get half of the member's steps; an even mix would rarely combine two variants of one type
	joins int
	steps []step
}

func makeCase(seed uint64) (setup, []step) {
	rng := newRand(seed, 0)
	m := &maker{Rand: rng, setup: makeSetup(rng, explore.UsesBFT(seed))}
	for _, prefix := range []string{"", "Blocks.", "Bodies."} {
		m.focus = append(m.focus, m.pickType(prefix))
	}
	if m.setup.Role == orderer { // the one type contains a dozen
		m.focus = append(m.focus, orderingType, orderingType, orderingType)
	}
	m.steps = []step{{Do: submitCold, Count: 16, Bytes: 8000, Millis: 300}} // so that there are shards to record
	for range 24 {
		m.addEvent()
		m.steps = append(m.steps, step{Do: sendSweeps, Type: oneOf(rng, m.focus...), Count: 2, Seed: m.Uint64() >> 24})
		for range 8 {
			m.addMisbehaviour(oneOf(rng, m.pickType(""), oneOf(rng, m.focus...)))
		}
		m.addByzantine()
	}
	for _, name := range messageTypes { // so that no recorded type depends on chance to be sent
		m.steps = append(m.steps, step{Do: send, Type: name, Peer: m.target(), Count: 1, Seed: m.Uint64() >> 24})
	}
	m.addWriters(seed)
	m.setup.Lossy = seed%5 >= 3
	return m.setup, m.steps
}

// pickType returns a message type whose name has a prefix. A type with more fields has more variants, and is more likely.
func (m *maker) pickType(prefix string) string {
	var names []string
	for _, name := range messageTypes {
		if strings.HasPrefix(name, prefix) {
			names = append(names, slices.Repeat([]string{name}, max(2, fieldCounts[name]))...)
		}
	}
	return oneOf(m.Rand, names...)
}

// target returns an honest peer, or 0.
func (m *maker) target() int { return oneOf(m.Rand, 0, m.IntN(len(m.setup.Keep)+m.joins)) }

func (m *maker) addMisbehaviour(name string) {
	if m.IntN(3) == 0 {
		m.addHabit(name)
		return
	}
	s := step{Do: send, Type: name, Peer: m.target(), Count: oneOf(m.Rand, 2, 8, 24), Millis: oneOf(m.Rand, 0, 0, 10, 100), Seed: m.Uint64() >> 24, Same: m.IntN(3) == 0}
	if s.Same {
		s.Count = oneOf(m.Rand, 2, 4)
	}
	if strings.HasPrefix(name, "Control.") || strings.HasPrefix(name, "Message.") { // peers ignore more than a few a second
		s.Count = min(s.Count, 4)
	}
	m.steps = append(m.steps, s)
}

func (m *maker) addHabit(name string) {
	m.steps = append(m.steps, step{
		Do:   oneOf(m.Rand, echo, echo, replace, replace, replace, precede, follow, follow, redirect, delay, withhold),
		Type: name, Peer: oneOf(m.Rand, 0, m.target()), Count: oneOf(m.Rand, 1, 8, 40), Millis: oneOf(m.Rand, 1000, 4000), Seed: m.Uint64() >> 24, Same: m.IntN(3) == 0,
	})
}

// addByzantine adds what concerns BFT. The member sends its markers and messages in all roles and networks.
func (m *maker) addByzantine() {
	add := func(s step) { s.Seed = m.Uint64() >> 24; m.steps = append(m.steps, s) }
	if m.IntN(6) == 0 {
		add(step{Do: mark, Peer: m.target(), Count: oneOf(m.Rand, 1, 4, 30), Millis: oneOf(m.Rand, 0, 300)})
		add(step{Do: send, Type: orderingType, Peer: m.target(), Count: 12})
	}
	if !m.setup.BFT {
		return
	}
	if m.setup.Role == orderer && m.IntN(2) == 0 {
		add(step{Do: vote, Type: orderingType, Count: oneOf(m.Rand, 8, 40), Millis: 2000})
	}
	leads := m.setup.Role == orderer && m.IntN(4) == 0
	if leads {
		add(step{Do: crown})
		add(step{Do: lead, Type: orderingType, Count: oneOf(m.Rand, 1, 3, 8), Millis: 4000})
	}
	if leads || m.IntN(8) == 0 {
		add(step{Do: expectProgress, Peer: 1 + m.IntN(len(m.setup.Keep)-1)})
	}
}

// addSweep adds the habit "sweep".
func (m *maker) addSweep(name string) {
	m.steps = append(m.steps, step{Do: sweep, Type: name, Count: oneOf(m.Rand, 6, 12), Millis: 1000, Seed: m.Uint64() >> 24})
}

// addEvent adds a step of a client or an operator. Habits for the messages that the step causes come before it.
func (m *maker) addEvent() {
	peer := 1 + m.IntN(len(m.setup.Keep)+m.joins-1)
	s, causes := step{Do: submit, Peer: peer, Count: 1 + m.IntN(5), Bytes: 20, Millis: oneOf(m.Rand, 50, 150, 400)}, oneOf(m.Rand, "Blocks.", "Pool.")
	switch n := m.IntN(24); {
	case n < 5:
		s.Do, s.Count, s.Bytes, causes = oneOf(m.Rand, submit, submitCold, submitCold), oneOf(m.Rand, 4, 20), oneOf(m.Rand, 300, 8000, 8000), "Bodies."
	case n < 8 && m.joins < maxJoins:
		m.joins++
		s = step{Do: join, Peer: oneOf(m.Rand, 0, 0, 0, peer), Count: oneOf(m.Rand, 0, 0, smallKeep), Millis: 300}
		s.Height, causes = oneOf(m.Rand, 0, 0, m.Uint64N(m.setup.History/4), m.Uint64N(m.setup.History)), "Catchup."
		s.Trust = min(m.setup.History, oneOf(m.Rand, 0, s.Height+1, 1+m.Uint64N(m.setup.History)))
	case n < 11:
		s, causes = step{Do: oneOf(m.Rand, restart, stop, start, start), Peer: peer, Millis: 200}, oneOf(m.Rand, "Control.", "Message.", "Catchup.")
	case n == 13:
		s = step{Do: outage, Peer: peer, Count: oneOf(m.Rand, 500, 2000, 8000)}
	case n == 11:
		s = step{Do: prune, Peer: peer, Count: 30}
	case n == 12:
		s = step{Do: oneOf(m.Rand, changeRules, changeRules, dismiss), Peer: peer, Millis: 200}
	}
	for range 2 {
		m.addHabit(m.pickType(causes))
	}
	switch s.Do {
	case submit, submitCold: // what happens while a block is under way
		for _, name := range blockTypes {
			if s.Bytes > 1000 || m.IntN(8) == 0 { // a large block is under way for longer
				m.addSweep(name)
			}
		}
	case join, restart, start: // a peer that knows little has to rely on its neighbours
		if m.IntN(3) > 0 {
			m.steps = append(m.steps, step{Do: replace, Type: causes, Count: 8, Millis: 1000, Seed: m.Uint64() >> 24})
		}
	}
	m.steps = append(m.steps, s)
}
