package bft

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"grapevine/block"
)

// forge constructs messages with the stolen keys. The adversary sees every signature that exists and the state of each orderer, and
// the network never loses its messages.
func (w *world) forge() {
	if w.isQuiet {
		return
	}
	w.after(w.between(2, w.timeout/10), w.forge)
	for _, target := range w.nodes {
		c := target.core
		if c == nil || w.isStolen(target.key) || w.chance(0.4) {
			continue
		}
		if target.strategy == correct && w.wipes == anyWipes && !c.state.Voted.IsZero() && w.now < w.stable && w.chance(0.01) {
			w.wipe(target, 1)
			continue
		}
		m := w.construct(target)
		if next := c.Round() + 1; mix(w.seed)%3 == 0 && c.leader(next) == target.key { // each next leader hears first of a certificate
			if x := w.certificate(Prepare, c, next); x != nil {
				m = &Message{Vote: Vote{Kind: RoundChange, Height: c.height, Parent: c.parent.ID, Round: next, Prepared: x.Round + 1}, Certificate: x}
			}
		}
		for _, from := range w.nodes {
			if m != nil && from.strategy == forger && m.isWellFormed() {
				signed := *m
				if m.Kind.isSigned() && !w.slips(0.02) {
					signed.Signature = signature(from.key, &m.Vote)
				}
				w.schedule(w.between(0, 10), &event{from: from, node: target, msg: &signed})
			}
		}
	}
}

func (w *world) slips(p float64) bool { return w.sloppy && w.chance(p) }

// signedBy returns the keys whose signatures of a vote the adversary has.
func (w *world) signedBy(v Vote) uint64 { return w.signed[v] | w.stolen }

// certificate returns a certificate of a round below a limit that the adversary can complete, or sometimes a forged one, or nil.
func (w *world) certificate(k Kind, c *Core, below uint32) *Certificate {
	var complete []Vote
	for _, v := range w.votes[c.height] {
		if v.Kind == k && v.Round < below && bits.OnesCount64(w.signedBy(v)) >= w.quorum {
			complete = append(complete, v)
		}
	}
	v := pick(w, complete)
	signers := w.signedBy(v)
	if b := pick(w, w.byHeight[c.height]); b != nil && w.slips(0.1) {
		v = Vote{Kind: k, Height: c.height, Parent: c.parent.ID, Round: min(max(below, 1)-1, 50), Block: b.id}
		signers = pick(w, []uint64{w.stolen, 1<<w.n - 1, w.stolen | 7<<w.n})
	} else if len(complete) == 0 {
		return nil
	}
	x := &Certificate{Round: v.Round, Block: v.Block, Signers: signers}
	for ; signers != 0; signers &= signers - 1 {
		x.Signatures = append(x.Signatures, w.obtain(bits.TrailingZeros64(signers), v))
	}
	return x
}

// obtain returns an orderer's signature of a vote if the adversary has it, and otherwise a wrong one.
func (w *world) obtain(key int, v Vote) (s block.Signature) {
	if w.signedBy(v)>>key&1 == 1 {
		s = signature(key, &v)
	}
	return s
}

// invent returns a new block, which may be invalid or have a wrong time.
func (w *world) invent(target *node, producer int) *simBlock {
	at := target.time(w.now)
	if w.chance(0.1) {
		at = at.Add(pick(w, []time.Duration{time.Hour, MaxClockSkew - 10*time.Second, MaxClockSkew}))
	}
	b := w.newBlock(target.tip, producer, at)
	b.isInvalid = w.chance(0.05)
	return b
}

func (w *world) pushBody(target *node, b *simBlock) {
	w.schedule(w.between(0, 10), &event{node: target, do: func() { target.cache(b); target.step() }})
}

// construct returns a message for an orderer, or nil.
func (w *world) construct(target *node) *Message {
	c := target.core
	m := &Message{Vote: Vote{Height: c.height, Parent: c.parent.ID, Round: c.Round()}}
	var some block.ID
	if b := pick(w, w.byHeight[m.Height]); b != nil {
		some = b.id
	}
	leader, percent := c.leader(m.Round), w.rng.IntN(100)
	if s := c.instance.slots[Propose][leader]; w.strategies[leader] == forger && (percent < 15 || percent < 70 && (s.Message == nil || s.Round < m.Round)) {
		return w.constructProposal(target, m, some)
	}
	switch percent = w.rng.IntN(100); {
	case percent < 50: // a vote for what the target believes, or one that completes a quorum, or for anything
		m.Kind, m.Block = pick(w, []Kind{Prepare, Prepare, Commit}), c.state.Voted
		if v := pick(w, w.votes[m.Height]); (v.Kind == Prepare || v.Kind == Commit) && w.chance(0.3) {
			m.Vote = v
		} else if m.Block.IsZero() || w.chance(0.1) {
			m.Block = some
		}
	case percent < 62:
		m.Kind, m.Parent, m.Round = Wish, block.ID{}, min(m.Round+pick(w, []uint32{1, 1, 1, 2, maxRound}), maxRound)
	case percent < 82:
		m.Kind, m.Round = RoundChange, m.Round+w.rng.Uint32N(2)
		if x := w.certificate(Prepare, c, m.Round); x != nil && w.chance(0.5) {
			m.Certificate, m.Prepared = x, x.Round+1
		}
	case percent < 90 && w.hidesCommits(m.Height, m.Round):
		return nil
	case percent < 90:
		m.Kind, m.Round, m.Block = Sign, 0, some
		if m.Certificate = w.certificate(Commit, c, maxRound); m.Certificate != nil {
			m.Block = m.Certificate.Block
		}
	case percent < 93: // blocks that displace others
		for range 4 {
			w.pushBody(target, w.invent(target, slices.Index(w.strategies, forger)))
		}
		return nil
	case !w.sloppy:
		return nil
	default:
		m.Kind, m.Block, m.Repeated = Kind(w.rng.IntN(int(kinds))), pick(w, []block.ID{{}, some, c.parent.ID}), w.chance(0.5)
		m.Height += pick(w, []uint64{0, 0, 1, ^uint64(0), 2, 1 << 40, -m.Height})
		m.Round += pick(w, []uint32{0, 0, 1, ^uint32(0), 7, maxRound - m.Round})
		m.Parent = pick(w, []block.ID{m.Parent, m.Parent, some, {}})
	}
	return m
}

// constructProposal keeps to two proposals in a round, so that each can gather votes.
func (w *world) constructProposal(target *node, m *Message, some block.ID) *Message {
	plan := [3]uint64{m.Height, uint64(m.Round), w.rng.Uint64N(4) / 3}
	if old := w.plans[plan]; old != nil && w.chance(0.8) {
		m = old
	} else {
		if some.IsZero() || w.chance(0.7) {
			some = w.invent(target, target.core.leader(m.Round)).id
		}
		if m.Kind, m.Block = Propose, some; m.Round > 0 {
			if w.justify(target.core, m); len(m.Changes) < w.quorum && !w.slips(0.2) {
				return nil
			}
		}
		w.plans[plan] = m
	}
	if w.chance(0.9) {
		w.pushBody(target, w.blocks[m.Block])
	}
	return m
}

// justify takes the RoundChanges with the lowest certificates. Sometimes they are too few, or one of them is forged.
func (w *world) justify(c *Core, m *Message) {
	none := Vote{Kind: RoundChange, Height: m.Height, Parent: m.Parent, Round: m.Round}
	var candidates []Change
	for _, v := range append([]Vote{none}, w.votes[m.Height]...) {
		for key := range w.n {
			if v.Kind == RoundChange && v.Round == m.Round && (w.signedBy(v)>>key&1 == 1 || v == none && w.slips(0.05)) {
				candidates = append(candidates, Change{uint8(key), v.Prepared, w.obtain(key, v)})
			}
		}
	}
	slices.SortStableFunc(candidates, func(a, b Change) int { return cmp.Compare(a.Prepared, b.Prepared) })
	var signers uint64
	var highest uint32
	for _, x := range candidates {
		if len(m.Changes) < w.quorum && signers>>x.Signer&1 == 0 && !w.slips(0.1) {
			m.Changes, signers, highest = append(m.Changes, x), signers|1<<x.Signer, x.Prepared
		}
	}
	slices.SortFunc(m.Changes, func(a, b Change) int { return cmp.Compare(a.Signer, b.Signer) })
	if highest > 0 && w.chance(0.7) || w.chance(0.2) {
		if m.Certificate = w.certificate(Prepare, c, m.Round); m.Certificate != nil {
			m.Block = m.Certificate.Block
		}
	}
}
