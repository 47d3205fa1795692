package raft

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"grapevine/block"
)

// checker sees everything that happens in a world.
type checker struct {
	w        *world
	headers  map[block.ID]*block.Header
	proposed map[block.ID]time.Time
	final    map[uint64]block.ID        // sealed blocks by height
	signers  map[block.ID]map[int]bool  // honest signers of a block
	thief    int                        // the orderer that may sign anything; -1: none
	seals    map[block.ID]time.Duration // by block: time from the proposal to the first ledger
	sealedAt map[block.ID]time.Time     // when the first ledger appended a block
	sealOf   map[block.ID]*block.Seal
	top      uint64 // the greatest height in final
	failure  string // the first violation
}

func newChecker(w *world) *checker {
	return &checker{
		w: w, headers: map[block.ID]*block.Header{}, proposed: map[block.ID]time.Time{}, final: map[uint64]block.ID{},
		signers: map[block.ID]map[int]bool{}, seals: map[block.ID]time.Duration{}, sealedAt: map[block.ID]time.Time{}, sealOf: map[block.ID]*block.Seal{}, thief: -1,
	}
}

func (c *checker) fail(format string, args ...any) {
	if c.failure == "" {
		c.failure = fmt.Sprintf("after %v: %s", c.w.now.Sub(simStart), fmt.Sprintf(format, args...))
	}
}

// signed notes a signature. A thief could add its own, whether it does or not.
func (c *checker) signed(p *peer, id block.ID) {
	if p.index == c.thief {
		return
	}
	if c.signers[id] == nil {
		c.signers[id] = map[int]bool{}
	}
	c.signers[id][p.index] = true
	set, n := c.w.sets[c.headers[id].Parent], len(c.signers[id])
	if renewed, ok := c.w.renewed[id]; ok && c.signers[id][renewed] {
		n-- // only the others decide on a new life
	}
	if c.thief >= 0 && set.index(c.w.peers[c.thief].key) >= 0 {
		n++
	}
	if n >= set.Threshold {
		c.finalize(id)
	}
}

// finalize notes that a block and all blocks below it are final. There is one final block at each height.
func (c *checker) finalize(id block.ID) {
	for h := c.headers[id]; h != nil; h = c.headers[h.Parent] {
		switch known, ok := c.final[h.Height]; {
		case !ok:
			c.final[h.Height] = h.ID()
			c.top = max(c.top, h.Height)
		case known == h.ID():
			return
		default:
			c.fail("two sealed blocks at height %d: %s and %s", h.Height, known.Short(), h.ID().Short())
			return
		}
	}
}

// seal reports whether a seal is valid. It may only be invalid if it needs the signature of an orderer with a new life.
func (c *checker) seal(p *peer, s Seal) bool {
	set, n := c.w.sets[c.headers[s.ID].Parent], len(s.Seal.Signatures)
	if renewed, ok := c.w.renewed[s.ID]; ok && s.Seal.Signers>>set.index(c.w.peers[renewed].key)&1 == 1 {
		n--
		if n < set.Threshold {
			return false
		}
	}
	if n < set.Threshold {
		c.fail("peer %d made a seal with %d signatures", p.index, n)
	}
	c.sealOf[s.ID] = s.Seal
	c.finalize(s.ID)
	return true
}

func (c *checker) appended(p *peer, h *block.Header) {
	id := h.ID()
	if _, ok := c.seals[id]; !ok {
		c.seals[id] = c.w.now.Sub(c.proposed[id])
		c.sealedAt[id] = c.w.now
	}
	c.finalize(id)
}

// honest reports whether nobody lies or forgets. Otherwise the chain may stop, but not fork.
func (c *checker) honest() bool { return c.thief < 0 && !c.w.amnesia && c.w.copies == nil }

// halted fails for orderers that have halted, unless their home was restored. A thief halts nobody.
func (c *checker) halted(p *peer) {
	if !c.isRestored(p) && p.index != c.thief {
		c.fail("peer %d has halted: %s", p.index, p.core.halted)
	}
}

func (c *checker) isRestored(p *peer) bool {
	return c.w.copies != nil && p == c.w.peers[len(c.w.peers)-1]
}

// repaired fails if logs contradict each other although nobody lies or forgets.
func (c *checker) repaired(p *peer) {
	if reason := cmp.Or(p.core.repairs.last, p.core.repairs.doubt); reason != "" && c.honest() {
		c.fail("peer %d doubts its log: %s", p.index, reason)
	}
}

func (c *checker) charged(p *peer, e Charge) {
	if c.honest() || c.thief >= 0 && e.Peer != c.w.peers[c.thief].key && p.index != c.thief {
		c.fail("peer %d charged an honest orderer for %s", p.index, e.Why)
	}
}

// live fails unless the chain grows at all peers that are up, and all of them take part in their set, within some minutes
// without further faults.
func (c *checker) live() {
	goal := c.top + 3
	reached := c.w.runUntil(3*time.Minute, func() bool {
		for _, p := range c.w.peers {
			if p.core != nil && (p.disk.height() < goal || p.core.halted != "") {
				return false
			}
		}
		return true
	})
	if !reached {
		var states []string
		for _, p := range c.w.peers {
			states = append(states, p.String())
		}
		c.fail("the chain does not reach height %d:\n%s", goal, strings.Join(states, "\n"))
	}
}
