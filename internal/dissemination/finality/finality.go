// Package finality decides which blocks are final at a peer, and when the peer halts. It decides which unsealed blocks the peer
// holds (admission.go), keeps seals until their blocks arrive, assembles them from partial ones (partial.go), judges contradictions and evidence, and ends a halt when the administrators
// have chosen a branch.
//
// This package is for contributors.
//
// The core is sans-IO: one goroutine owns it, calls Tick when Deadline is due, and carries out the effects after each call. The driver
// verifies signatures and reads the ledger. Package dissemination and the event world both drive it.
//
// Three rules apply throughout:
//
//   - A seal signs a block's ID, and not its height. The height in a message is a claim until the block's header has arrived.
//   - Only keys that can still finalize a block can halt a peer. What former orderers or former administrators sign is reported.
//   - Nothing halts a peer while missing blocks may still change the rules by which it was judged.
//
// docs/spec/validity.md specifies finality, evidence and halts.
package finality

import (
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// ProposalTimeout is the time after which an orderer requests a proposed block that no announcement has brought (a guess: several
// round trips). It requests the block again after the same time.
const ProposalTimeout = 300 * time.Millisecond

// Config configures a Core.
type Config struct {
	// State returns the state of the peer's chain. It must not block.
	State func() *chain.State
	// Trust is the only block that the peer appends at its height. The zero value means that there is no such block.
	Trust block.Tip
}

// Core is one peer's knowledge about the finality of blocks.
type Core struct {
	state   func() *chain.State
	tip     uint64 // height of the last accepted block
	effects []Effect

	headers map[block.ID]header               // verified headers of blocks that need a seal
	heights map[uint64][]block.ID             // the same, by height, in order of arrival
	final   map[uint64]sealed                 // the final block at each height, up to keptHeights below the tip
	claims  map[wire.PeerID][]Claim           // seals of unknown blocks, by sender, in order of arrival
	ahead   map[block.PublicKey][]aheadHeader // by producer, in order of arrival
	admission

	decisions Decisions
	recovery  []byte // the encoded sealed header of the administrators' last closing block; nil: none
	halt      halt
	undecided *[2]block.SignedHeader // two headers at a height whose orderers are not known yet; nil: none
	reported  map[uint32]bool        // the numbers of the rules whose former signers have been reported
}

// New returns the core of a peer whose chain ends at a height, with a block of a producer.
func New(cfg Config, tip uint64, producer block.PublicKey) *Core {
	c := &Core{state: cfg.State, decisions: Decisions{Trust: cfg.Trust}}
	c.Restart(tip, producer)
	return c
}

// PeerUp handles a new neighbour. It gets the evidence that has halted this peer, and the administrators' last decision: it may be a
// lost orderer that has returned.
func (c *Core) PeerUp(p wire.PeerID) {
	c.send(p, c.halt.evidence)
	c.send(p, c.recovery)
}

// PeerDown removes a neighbour.
func (c *Core) PeerDown(p wire.PeerID) { delete(c.claims, p) }

// Deadline returns when Tick is due next; the zero time means never.
func (c *Core) Deadline() time.Time { return deadline.Earliest(c.halt.storeAt, c.halt.repeatAt) }

// Tick handles the deadline if it has passed.
func (c *Core) Tick(now time.Time) {
	if deadline.Due(c.halt.storeAt, now) {
		c.halt.storeAt = time.Time{}
		c.emit(Store{c.halt.evidence})
	}
	c.repeat(now)
}

// Effects returns the effects since the last call, in order.
func (c *Core) Effects() []Effect {
	out := c.effects
	c.effects = nil
	return out
}

func (c *Core) emit(x Effect) { c.effects = append(c.effects, x) }

// IsCurrent reports whether a header follows the rules that apply at its height, as far as they are known. A closing block may have
// been appended since the driver verified the header.
func (c *Core) IsCurrent(h *block.Header) bool {
	r, _ := c.state().RulesAt(h.Height)
	return h.Params == r.Number
}

// put sets a key of a map that may be nil. Most peers never need the maps, and a simulation has thousands of peers.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}
