package finality

import (
	"fmt"
	"maps"
	"slices"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// If several orderers must sign a block, its header only proposes it. A peer appends the block that is sealed. Several
// proposed blocks at one height, and invalid ones, are no evidence, and halt nobody.

const (
	// MaxAhead is how far above the tip seals are kept. A peer that lacks a block can then append the later ones
	// together with it. If it lacks more, pulls and catch-up get the seals again. It is also the number of claims that
	// are kept for each neighbour.
	MaxAhead = 32
	// keptHeights is how far below the tip headers are kept, to recognize the seal of a second block.
	keptHeights = 256
	// maxHeaders is the number of an orderer's headers at one height beyond which only those of admitted blocks are
	// kept. A faulty orderer can sign any number.
	maxHeaders = 2
)

// header is what the core keeps of a verified header.
type header struct {
	height   uint64
	rules    uint32
	producer block.PublicKey
}

// sealed is a final block.
type sealed struct {
	id   block.ID
	seal *block.Seal // nil: the block has been accepted
}

// Claim is a seal from a neighbour. The driver has verified its signatures by the rules at the height that the
// neighbour claims.
type Claim struct {
	Seal  *message.Seal
	Rules uint32 // the number of these rules
}

// Wants reports whether a seal with a claimed height is worth verifying at a peer whose chain ends at tip.
func Wants(tip, height uint64) bool { return height > 0 && height <= tip+MaxAhead }

// OnSeal handles a neighbour's seal. Own is the ledger's block at the claimed height if that is another block, and
// otherwise nil.
func (c *Core) OnSeal(from wire.PeerID, claim Claim, own *chain.SealedHeader) {
	m := claim.Seal

	// The header proves the block's height, and names the rules by which its seal must have been verified.
	if h, isKnown := c.headers[m.Block]; isKnown {
		if h.rules == claim.Rules {
			c.finalize(from, m, h.height)
		}
		return
	}

	// A claimed height halts nobody. If the sender really has another chain, this peer's sealed header proves it there.
	if own != nil {
		if own.Seal != nil {
			c.send(from, own.Encode())
		}
		return
	}

	c.proveAhead(from, claim)

	isNews := m.Height > c.tip && Wants(max(c.tip, c.state().Tip.Height), m.Height) && c.final[m.Height].id != m.Block
	if isNews {
		c.keepClaim(from, claim)
		c.emit(Missing{from, m})
	}
}

// keepClaim keeps a seal until its header arrives. Each neighbour has its own list, and so displaces only its own
// claims.
func (c *Core) keepClaim(from wire.PeerID, claim Claim) {
	list := slices.DeleteFunc(c.claims[from], func(x Claim) bool { return x.Seal.Block == claim.Seal.Block })
	if len(list) == MaxAhead {
		list = slices.Delete(list, 0, 1)
	}
	put(&c.claims, from, append(list, claim))
}

// OwnSeal handles a seal that this peer's orderer has made, so that the height is right. Own is as for OnSeal.
func (c *Core) OwnSeal(m *message.Seal, own *chain.SealedHeader) {
	if own != nil {
		c.sealedTwice(m.Height, own.Header.ID(), m.Block, m.Seal)
		return
	}
	c.finalize("", m, m.Height)
}

// finalize handles a seal whose height is proven.
func (c *Core) finalize(from wire.PeerID, m *message.Seal, height uint64) {
	if other, found := c.final[height]; found {
		if other.id != m.Block {
			c.sealedTwice(height, other.id, m.Block, m.Seal)
		}
		return
	}
	if height <= c.tip {
		return
	}

	put(&c.final, height, sealed{m.Block, m.Seal})
	c.decide(block.Tip{Height: height, ID: m.Block}, c.headers[m.Block].producer)

	// The seal is passed on with the proven height, whatever its sender has claimed.
	proven := *m
	proven.Height = height
	c.emit(Final{from, &proven})
}

// sealedTwice handles the seal of a second block at a height.
func (c *Core) sealedTwice(height uint64, first, second block.ID, s *block.Seal) {
	if c.decisions.Covers(height) {
		return // the branch at this height has been chosen already
	}

	reason := fmt.Errorf("the orderers have sealed two blocks, %s and %s", first, second)
	if c.mayHalt(height, reason, c.sealers(height, s)) {
		c.haltAt(height, reason)
	}
}

// Announced handles a verified header, whether or not its block is admitted. The header proves the height of a seal.
func (c *Core) Announced(id block.ID, h *block.Header) {
	rules, _ := c.state().RulesAt(h.Height)
	_, isKnown := c.headers[id]
	if isKnown || !rules.NeedsSeal() {
		return
	}

	// Up to the tip, a header matters only while there is a final block that its seal could contradict.
	final, hasFinal := c.final[h.Height]
	isTooOld := h.Height <= c.tip && !hasFinal
	if isTooOld {
		return
	}
	if h.Height > c.tip+MaxAhead {
		c.keepAhead(id, h)
		return
	}

	// A faulty orderer can sign any number of headers, but those must not keep out the sealed one.
	ofProducer := 0
	for _, x := range c.heights[h.Height] {
		if c.headers[x].producer == h.Producer {
			ofProducer++
		}
	}
	_, claim := c.claimOf(id, h.Params)
	isSealed := claim != nil || final.id == id
	if isSealed || ofProducer < maxHeaders {
		c.addHeader(id, h)
	}
}

// addHeader keeps a header, and handles the seal that has waited for it.
func (c *Core) addHeader(id block.ID, h *block.Header) {
	if _, isKnown := c.headers[id]; isKnown {
		return
	}
	put(&c.headers, id, header{h.Height, h.Params, h.Producer})
	put(&c.heights, h.Height, append(c.heights[h.Height], id))

	// This peer's orderer may have sealed the block before its producer was known.
	if c.final[h.Height].id == id {
		c.decide(block.Tip{Height: h.Height, ID: id}, h.Producer)
	}

	if from, m := c.claimOf(id, h.Params); m != nil {
		c.dropClaims(func(x Claim) bool { return x.Seal.Block == id })
		c.finalize(from, m, h.Height)
	}
}

// claimOf returns a seal of a block by certain rules, and its sender. If there is none, it returns nil.
func (c *Core) claimOf(id block.ID, rules uint32) (wire.PeerID, *message.Seal) {
	for _, from := range slices.Sorted(maps.Keys(c.claims)) {
		for _, x := range c.claims[from] {
			if x.Seal.Block == id && x.Rules == rules {
				return from, x.Seal
			}
		}
	}
	return "", nil
}

func (c *Core) dropClaims(drop func(Claim) bool) {
	for from, list := range c.claims {
		c.claims[from] = slices.DeleteFunc(list, drop)
		if len(c.claims[from]) == 0 {
			delete(c.claims, from)
		}
	}
}

// Seal returns the seal of a block above the tip, or nil.
func (c *Core) Seal(height uint64, id block.ID) *block.Seal {
	if s := c.final[height]; s.id == id {
		return s.seal
	}
	return nil
}

// Accepted records that the chain has a new tip, one above the last. Catch-up may have brought another block than the
// sealed one.
func (c *Core) Accepted(tip block.Tip, producer block.PublicKey) {
	c.tip = tip.Height
	if other, found := c.final[c.tip]; found && other.id != tip.ID {
		c.sealedTwice(c.tip, tip.ID, other.id, other.seal)
	}

	if r, _ := c.state().RulesAt(c.tip); r.NeedsSeal() {
		put(&c.final, c.tip, sealed{id: tip.ID})
		c.decide(tip, producer)
	}

	c.dropClaims(func(x Claim) bool { return x.Seal.Height <= c.tip })
	if c.tip > keptHeights {
		c.forgetHeight(c.tip - keptHeights)
	}
}

func (c *Core) forgetHeight(height uint64) {
	for _, id := range c.heights[height] {
		delete(c.headers, id)
	}
	delete(c.heights, height)
	delete(c.final, height)
}

// Restart forgets the headers and seals above a tip, which were verified by other rules or belong to another branch.
// The tip may be that of a chain summary. Producer has signed the block at the tip.
func (c *Core) Restart(tip uint64, producer block.PublicKey) {
	c.tip = tip
	c.claims = nil
	c.ahead = nil
	c.undecided = nil

	leader := producer
	if r := c.state().Rules(); !r.IsOrderer(producer) {
		leader = r.Orderers[0]
	}
	c.admission = admission{sealedHeight: tip, leader: leader, wanted: c.wanted}

	heights := slices.Collect(maps.Keys(c.heights))
	heights = slices.AppendSeq(heights, maps.Keys(c.final))
	for _, height := range heights {
		isTooOld := height+keptHeights <= tip // after the leap to a chain summary
		if height > tip || isTooOld {
			c.forgetHeight(height)
		}
	}
}
