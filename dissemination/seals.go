package dissemination

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// If several orderers must sign a block, its header only proposes it. This peer disseminates proposed blocks at once, and appends the
// one that is sealed. Several proposed blocks at one height, and invalid ones, are no evidence then, and halt nobody.

// keptSeals is the number of seals that are kept in memory for neighbours: as many as the core keeps accepted blocks.
const keptSeals = 256

// sealTable holds verified seals and refused proposals by block ID. The seals of older blocks are in the ledger.
type sealTable struct {
	mu      sync.Mutex
	seals   map[block.ID]sealed // guarded by mu
	refused map[block.ID]error  // guarded by mu; invalid proposed blocks, with the reason
	heights map[block.ID]uint64 // guarded by mu; heights in the verified headers of announced blocks
}

type sealed struct {
	height uint64
	seal   *block.Seal
}

func newSealTable() *sealTable {
	return &sealTable{seals: map[block.ID]sealed{}, refused: map[block.ID]error{}, heights: map[block.ID]uint64{}}
}

// get returns a verified seal, or nil.
func (t *sealTable) get(id block.ID) *block.Seal {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.seals[id].seal
}

// has reports whether there is a verified seal of a block that was received with this height.
func (t *sealTable) has(id block.ID, height uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, found := t.seals[id]
	return found && s.height == height
}

// add adds a verified seal, and removes those far below the ledger's tip. It returns the ID of another sealed block at the same height,
// if there is one.
func (t *sealTable) add(id block.ID, height uint64, s *block.Seal, tip uint64) (other block.ID, conflict bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for x, known := range t.seals {
		switch {
		case x != id && t.heights[x] == height && t.heights[id] == height:
			other, conflict = x, true
		case known.height+keptSeals < tip:
			delete(t.seals, x)
		}
	}
	t.seals[id] = sealed{height, s}
	return other, conflict
}

// noteHeader records the height of a block whose header is verified.
func (t *sealTable) noteHeader(id block.ID, height uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.heights) >= keptSeals {
		clear(t.heights)
	}
	t.heights[id] = height
}

// hasHeight reports whether the header of an announced block has this height.
func (t *sealTable) hasHeight(id block.ID, height uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heights[id] == height
}

// forgetAbove removes the seals above a closing block. Former orderers have made them.
func (t *sealTable) forgetAbove(height uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.seals, func(_ block.ID, s sealed) bool { return s.height > height })
}

// refuse records an invalid proposed block. Only a few are kept, since an orderer waits only for the latest ones.
func (t *sealTable) refuse(id block.ID, reason error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.refused) >= keptSeals {
		clear(t.refused)
	}
	t.refused[id] = reason
}

// refusal returns the reason why a proposed block is invalid, or nil.
func (t *sealTable) refusal(id block.ID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.refused[id]
}

// maxSealsAhead is how far above the tip seals are kept. A peer that lacks a block can then append the later ones together with it. If
// it lacks more, pulls and catch-up get the seals again.
const maxSealsAhead = 32

// onSeal verifies a seal. If blocks below it are missing, these may change the orderers. Then a seal by the present ones is kept until
// rulesChanged, and any other one is ignored.
func (d *Driver) onSeal(from wire.PeerID, m *message.Seal) error {
	state := d.cfg.Ledger.State()
	rules, settled := state.RulesAt(m.Height)
	if d.seals.has(m.Block, m.Height) || m.Height > state.Tip.Height+maxSealsAhead {
		return nil
	}
	var err error
	if !rules.NeedsSeal() && m.Seal.Kind == block.SealByOrderers {
		err = fmt.Errorf("%w: a seal at height %d, where one orderer signs", wire.ErrMalformed, m.Height)
	} else {
		err = rules.VerifySeal(m.Block, m.Seal)
	}
	switch {
	case err == nil:
		d.addSeal(from, m)
	case settled:
		return err
	}
	return nil
}

// addSeal passes a verified seal to the core. From is empty for this peer's own seals.
func (d *Driver) addSeal(from wire.PeerID, m *message.Seal) {
	own, err := d.cfg.Ledger.Header(m.Height)
	contradictsLedger := err == nil && own.Header.ID() != m.Block
	if contradictsLedger && from != "" && (d.isRecovered(m.Height) || !d.seals.hasHeight(m.Block, m.Height)) {
		d.sendSealedHeader(from, m.Height)
		return
	}
	other, conflict := d.seals.add(m.Block, m.Height, m.Seal, d.cfg.Ledger.Tip().Height)
	if contradictsLedger {
		other, conflict = own.Header.ID(), true
	}
	d.post(func(l *loop, now time.Time) {
		if conflict {
			l.halt(m.Height, fmt.Errorf("the orderers have sealed two blocks, %s and %s", other, m.Block))
			return
		}
		l.core.Sealed(now, from, m)
	})
}

// attachSeal adds the seal to a message. It returns false if the seal is unknown.
func (l *loop) attachSeal(m *message.Seal) bool {
	m.Seal = l.seals.get(m.Block)
	if m.Seal == nil {
		m.Seal, _ = l.cfg.Ledger.Seal(m.Height) // nil after an error, which the ledger has logged
	}
	return m.Seal != nil
}

// withSeal adds the seal to a block if the block needs one.
func (d *Driver) withSeal(c *chain.Checked) (*chain.Checked, error) {
	if c.Seal != nil || !d.isProposal(c.Block.Height) {
		return c, nil
	}
	s := d.blocks.seal(c.Block.ID())
	if s == nil {
		return nil, fmt.Errorf("the seal of the block at height %d is missing", c.Block.Height)
	}
	return c.WithSeal(s)
}

// isProposal reports whether a header at a height only proposes a block.
func (d *Driver) isProposal(height uint64) bool {
	r, _ := d.cfg.Ledger.State().RulesAt(height)
	return r.NeedsSeal()
}

// Spread checks a block that this peer's orderer has proposed, and sends it to all peers. The block is kept until a block is sealed at
// its height.
func (d *Driver) Spread(_ context.Context, b *block.Block) error {
	_, err := d.startProposal(b)
	return err
}

// Seal appends a proposed block as soon as this peer has it, and sends its seal to other peers. The orderers of this network must
// have made the seal.
func (d *Driver) Seal(height uint64, id block.ID, s *block.Seal) {
	d.addSeal("", &message.Seal{Block: id, Height: height, Signatures: len(s.Signatures), Seal: s})
}

// proposalTimeout is the time after which an orderer requests a proposed block that no announcement has brought (a guess: several
// round trips). It requests the block again after the same time.
const proposalTimeout = 300 * time.Millisecond

// ErrInvalidProposal means that a proposed block is invalid.
var ErrInvalidProposal = errors.New("invalid proposed block")

// Proposed returns the proposed block with a header, as soon as this peer has it and has checked it by itself. If no peer sends the
// block, this peer requests it from the orderers: the producer may be dead, and the leader has the block. The error matches
// ErrInvalidProposal if the block is invalid.
func (d *Driver) Proposed(ctx context.Context, h *block.SignedHeader) (*block.Block, error) {
	id := h.Header.ID()
	timer := time.NewTimer(proposalTimeout)
	defer timer.Stop()
	for {
		changed := d.blocks.next() // before the tables are read, so that no change is missed
		if refused := d.seals.refusal(id); refused != nil {
			return nil, fmt.Errorf("%w at height %d: %w", ErrInvalidProposal, h.Height, refused)
		}
		if c := d.blocks.checked(id); c != nil {
			return c.Block, nil
		}
		if b, err := d.cfg.Ledger.Block(h.Height); err == nil && b.ID() == id {
			return b, nil
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-d.done:
			return nil, ErrStopped
		case <-changed:
		case <-timer.C:
			d.post(func(l *loop, now time.Time) {
				for _, key := range l.cfg.Ledger.State().Rules().Orderers {
					l.core.PullFrom(now, p2p.PeerIDFromKey(key))
				}
			})
			timer.Reset(proposalTimeout)
		}
	}
}

// refuseProposal records that a proposed block is invalid.
func (l *loop) refuseProposal(h *block.SignedHeader, reason error) {
	l.log.Warn("an orderer proposed an invalid block", "height", h.Height, "orderer", p2p.PeerIDFromKey(h.Producer), "err", reason)
	l.seals.refuse(h.Header.ID(), reason)
	l.blocks.mu.Lock()
	defer l.blocks.mu.Unlock()
	l.blocks.notify()
}
