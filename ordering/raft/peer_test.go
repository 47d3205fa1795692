package raft

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
)

// peer is an orderer's process with its disk and its driver.
type peer struct {
	w     *world
	index int
	key   block.PublicKey
	disk  disk

	idle        bool // it proposes nothing
	pending     bool // its pool has a transaction
	cannotCheck bool
	prunes      bool // its core cannot read the blocks below the ledger's tip

	core    *Core // nil: the process is down
	starts  int   // number of starts: what an earlier process has begun is lost
	wakeAt  time.Time
	blocks  map[block.ID]*block.Header // in memory: proposed blocks, with their bodies
	sealed  Lock                       // the last seal, whose blocks may be missing
	lives   map[int]uint64             // requests for new lives, by the index of the peer
	frozen  Frozen                     // the last effect of this kind
	syncing func()                     // writes the outstanding Persist to the disk
}

// disk is what an orderer has synced.
type disk struct {
	state  State
	bodies map[block.ID]*block.Header // of the blocks in the log
	ledger []*block.Header
	lost   bool // there was a state
}

func (d *disk) clone() disk {
	c := disk{state: d.state, bodies: map[block.ID]*block.Header{}, ledger: slices.Clone(d.ledger)}
	for id, h := range d.bodies {
		c.bodies[id] = h
	}
	return c
}

func (d *disk) at(w *world, height uint64) block.Tip {
	if height == 0 {
		return block.Tip{ID: w.network}
	}
	return d.ledger[height-1].Tip()
}

// forgetUnsealed deletes the vote, and the entries from the first unsealed block on.
func (d *disk) forgetUnsealed() {
	s := &d.state
	s.Vote = 0
	for i, e := range s.Entries {
		if e.Header != nil && e.Header.Height > d.height() {
			s.Entries = s.Entries[:i:i]
			return
		}
	}
}

func (d *disk) height() uint64 { return uint64(len(d.ledger)) }

// fakeSignature stands for an Ed25519 signature, which would take most of the simulation's time.
func fakeSignature(key block.PublicKey, id block.ID) (s block.Signature) {
	sum := sha256.Sum256(append(key[:], id[:]...))
	copy(s[:], sum[:])
	return s
}

// set returns the set of the ledger's next block.
func (p *peer) set() *Set { return p.w.sets[p.disk.at(p.w, p.disk.height()).ID] }

func (p *peer) start() {
	p.starts++
	p.blocks, p.sealed, p.syncing, p.wakeAt = map[block.ID]*block.Header{}, Lock{}, nil, time.Time{}
	for id, h := range p.disk.bodies {
		p.blocks[id] = h
	}
	p.lives = map[int]uint64{}
	stored := Disk{Lost: p.disk.lost, State: p.disk.state, Ledger: p.disk.at(p.w, p.disk.height())}
	for _, h := range p.disk.bodies {
		if h.Height > p.disk.height() {
			stored.Blocks = append(stored.Blocks, block.SignedHeader{Header: *h})
		}
	}
	off := p.w.off
	if p.index == p.w.check.thief {
		off |= recognizeOldCopies
	}
	p.core = New(p.w.now, Config{
		Network: p.w.network, Self: p.key, Seed: p.w.rng.Uint64(), MaxUnsealed: p.w.maxUnsealed, KeepEntries: 5, off: off,
		SealedBlock: p.sealedBlock, Pending: func() bool { return p.pending }, CanCheck: func() bool { return !p.cannotCheck },
		Sign:   func(id block.ID) block.Signature { p.w.check.signed(p, id); return fakeSignature(p.key, id) },
		Verify: func(key block.PublicKey, id block.ID, s block.Signature) bool { return s == fakeSignature(key, id) },
	}, *p.set(), stored)
	p.apply()
	p.after(0, p.follow)
}

func (p *peer) sealedBlock(height uint64) block.ID {
	if p.prunes && height < p.disk.height() {
		return block.ID{}
	}
	return p.disk.at(p.w, height).ID
}

// crash ends the process. What was being written is on the disk, or is not.
func (p *peer) crash() {
	if p.syncing != nil && p.w.chance(0.5) {
		p.syncing()
	}
	if p.w.amnesia {
		p.disk.forgetUnsealed()
	}
	p.core = nil
}

// after calls do after d, unless the process has ended.
func (p *peer) after(d time.Duration, do func()) {
	start := p.starts
	p.w.after(d, func() {
		if p.core != nil && p.starts == start {
			do()
		}
	})
}

// apply carries out the core's effects, and schedules its next Tick.
func (p *peer) apply() {
	for effects := p.core.Effects(); len(effects) > 0; effects = p.core.Effects() {
		for _, e := range effects {
			p.carryOut(e)
		}
	}
	if p.core.halted != "" {
		p.w.check.halted(p)
	}
	p.w.check.repaired(p)
	next := p.core.Deadline()
	if next.IsZero() || next.Equal(p.wakeAt) {
		return
	}
	p.wakeAt = next
	p.after(max(0, next.Sub(p.w.now)), func() {
		if p.wakeAt.Equal(next) {
			p.wakeAt = time.Time{}
			p.core.Tick(p.w.now)
			p.apply()
		}
	})
}

func (p *peer) carryOut(e Effect) {
	w := p.w
	switch e := e.(type) {
	case Send:
		if w.links.raftOnly && e.Msg.signature != nil {
			return
		}
		raw := e.Msg.Bytes()
		if p.index == w.check.thief && w.chance(w.lies) {
			raw = w.lie(raw)
		}
		for _, key := range e.To {
			w.deliver(p, w.reach(p, int(key[0])-1), func(to *peer) {
				m, err := Decode(raw)
				if err != nil {
					w.check.fail("peer %d sent a malformed message: %v", p.index, err)
					return
				}
				to.core.Receive(w.now, p.key, m)
				to.apply()
			})
		}
	case Persist:
		p.persist(e)
	case CheckBody:
		p.checkBody(e, 0)
	case Draft:
		p.after(w.between(0, 40*time.Millisecond), func() { p.propose(e.Parent) })
	case Frozen:
		p.frozen = e
	case Renew:
		for _, other := range w.peers {
			w.deliver(p, other, func(to *peer) { to.lives[p.index] = e.Life })
		}
	case Seal:
		if !w.check.seal(p, e) {
			return
		}
		p.sealed = Lock{e.Height, e.ID}
		p.appendSealed()
	case Charge:
		w.check.charged(p, e)
	}
}

func (p *peer) persist(e Persist) {
	bodies := map[block.ID]*block.Header{}
	for _, entry := range e.Update.Entries {
		if entry.Header != nil {
			id := entry.Header.ID()
			if h := p.blocks[id]; h != nil {
				bodies[id] = h
			}
		}
	}
	p.syncing = func() {
		p.disk.state, p.disk.lost = p.disk.state.With(e), false
		for id, h := range bodies {
			p.disk.bodies[id] = h
		}
	}
	duration := p.w.between(time.Millisecond, 4*time.Millisecond)
	if p.w.chance(p.w.slowDisk) {
		duration = p.w.between(0, 300*time.Millisecond)
	}
	if p.w.chance(p.w.crashInWrite) {
		p.after(p.w.between(0, duration), func() { p.w.powerFailure(p) })
	}
	p.after(duration, func() {
		p.syncing()
		p.syncing = nil
		p.core.Persisted(p.w.now)
		p.apply()
	})
}

func (p *peer) propose(parent block.Tip) {
	if p.idle {
		return
	}
	w := p.w
	w.counter++
	h := block.SignedHeader{Header: block.Header{
		Version: block.HeaderVersion3, Genesis: w.network, Height: parent.Height + 1, Parent: parent.ID,
		TimeNano: max(w.now.UnixNano(), parent.TimeNano+1), TxCount: uint32(w.counter), Producer: p.key, Closing: w.chance(w.closing),
	}}
	p.endSet(&h.Header, w.sets[parent.ID])
	w.invalid[h.ID()] = p.index == w.check.thief
	p.take(&h.Header)
	if p.core.Propose(w.now, h) {
		w.check.proposed[h.ID()] = w.now
		for _, other := range w.peers {
			if other.index != p.index {
				w.deliver(p, w.reach(p, other.index), func(to *peer) { to.take(&h.Header) })
			}
		}
	}
	p.apply()
}

// endSet determines the set after a block. If an orderer waits for a new life, the block is a closing block that names it.
func (p *peer) endSet(h *block.Header, set *Set) {
	w := p.w
	for i, key := range set.Orderers {
		if waiting := int(key[0]) - 1; p.lives[waiting] != 0 && p.lives[waiting] != set.life(i) && p.core.MayRenew(w.now, key) {
			h.Closing = true
			w.renewed[h.ID()], w.sets[h.ID()] = waiting, set.withLife(h.Tip(), i, p.lives[waiting])
			return
		}
	}
	if h.Closing {
		set = w.nextSet(h.Tip(), set)
	}
	w.sets[h.ID()] = set
}

// take keeps the body of a proposed block in memory.
func (p *peer) take(h *block.Header) {
	id := h.ID()
	p.blocks[id] = h
	p.w.check.headers[id] = h
	p.appendSealed()
}

// checkBody answers as soon as this peer has the body, and asks others for it.
func (p *peer) checkBody(e CheckBody, attempts int) {
	h := &e.Header.Header
	id := h.ID()
	hasParent := p.w.maxUnsealed > 1 || h.Height <= p.disk.height()+1
	if p.blocks[id] != nil && hasParent || h.Height <= p.disk.height() && p.disk.ledger[h.Height-1].ID() == id {
		p.after(p.w.between(0, 3*time.Millisecond), func() {
			p.core.BodyChecked(p.w.now, h, !p.w.invalid[id])
			p.apply()
		})
		return
	}
	if h.Height <= p.disk.height() || !p.core.Awaits(id) {
		return // another block is sealed at this height, or the append is dropped
	}
	if attempts > 0 {
		asked := p.w.reach(p, p.w.rng.IntN(len(p.w.peers)))
		p.w.deliver(p, asked, func(to *peer) {
			if have := to.blocks[id]; have != nil {
				p.w.deliver(to, p, func(back *peer) { back.take(have) })
			}
		})
	}
	p.after(20*time.Millisecond, func() { p.checkBody(e, attempts+1) })
}

// appendSealed appends the sealed blocks to the ledger, if all of them are there.
func (p *peer) appendSealed() {
	var path []*block.Header
	for id, height := p.sealed.ID, p.sealed.Height; height > p.disk.height(); height-- {
		h := p.blocks[id]
		if h == nil {
			return
		}
		path = append(path, h)
		id = h.Parent
	}
	for _, h := range slices.Backward(path) {
		p.appendBlock(h)
	}
}

func (p *peer) appendBlock(h *block.Header) {
	if tip := p.disk.at(p.w, p.disk.height()); h.CheckParent(tip) != nil {
		p.w.check.fail("peer %d has block %s at height %d, and a seal of %s above it", p.index, tip.ID.Short(), tip.Height, h.ID().Short())
		return
	}
	p.disk.ledger = append(p.disk.ledger, h)
	p.w.check.appended(p, h)
	p.core.Appended(p.w.now, h, p.w.check.sealOf[h.ID()])
	if h.Closing {
		p.core.Begin(p.w.now, *p.set())
	}
	for id, b := range p.blocks {
		if b.Height+20 < h.Height {
			delete(p.blocks, id)
			delete(p.disk.bodies, id)
		}
	}
}

// follow fetches sealed blocks from other peers, as any peer does.
func (p *peer) follow() {
	p.after(p.w.between(100*time.Millisecond, 300*time.Millisecond), p.follow)
	from, height := p.w.reach(p, p.w.rng.IntN(len(p.w.peers))), p.disk.height()
	if from == p {
		return
	}
	p.w.deliver(p, from, func(from *peer) {
		if from.disk.height() <= height {
			return
		}
		blocks := from.disk.ledger[height:min(from.disk.height(), height+100)]
		p.w.deliver(from, p, func(p *peer) {
			for _, h := range blocks {
				if h.Height == p.disk.height()+1 {
					p.appendBlock(h)
				}
			}
			p.apply()
		})
	})
}

func (p *peer) String() string {
	if p.core == nil {
		return fmt.Sprintf("%d: down, ledger %d", p.index, p.disk.height())
	}
	s := p.core.Status(p.w.now)
	return fmt.Sprintf("%d: ledger %d, term %d, leads %t, committed %d, signed %d, %s; last doubt: %s", p.index, p.disk.height(), s.Term, s.Leads, s.Committed, s.Signed, s.Waiting, p.core.repairs.doubt)
}
