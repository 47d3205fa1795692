package dissemination

import (
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/p2p/wire"
)

// A refutation answers evidence against an orderer that has been replaced: see finality.Decisions.Refutation.

// onInquiry answers a halted neighbour that cannot send evidence, and compares the header with the ledger.
func (d *Driver) onInquiry(from wire.PeerID, raw []byte) error {
	h, err := block.DecodeSignedHeader(raw)
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	d.server.refute(from, &h)
	d.view.compare(&h)
	return nil
}

// refute answers a neighbour's evidence, if this peer's chain has gone on after it.
func (sv *server) refute(to wire.PeerID, faulty *block.SignedHeader) {
	height, known := sv.view.decisions.Load().Refutation(sv.cfg.Ledger.State(), faulty)
	height, isRefuted := max(height, sv.cfg.Ledger.Base()), height > 0
	if !isRefuted || height > sv.peers.admittedUntil(to) {
		return
	}
	sv.diskReadLimit.wait(to, snapshotInterval)
	sv.disk.Lock()
	proof := sv.readRefutation(height, known)
	sv.disk.Unlock()
	sv.post(func(l *loop, _ time.Time) { l.sendIfCurrent(to, proof) })
}

// readRefutation returns the encoded chain summary at a height, with the changes from certain rules on. It returns nil if that cannot be read,
// or is too large for a message.
func (sv *server) readRefutation(height uint64, known uint32) []byte {
	s, err := sv.cfg.Ledger.Snapshot(height)
	if err != nil {
		return nil // the block is pruned, or the ledger has logged the error
	}
	state := sv.cfg.Ledger.State()
	s.Closing = slices.DeleteFunc(s.Closing, func(c chain.Sealed) bool {
		after, _ := state.RulesAt(c.Height + 1)
		isRenewal := after.Number == c.Params
		return c.Params < known || isRenewal && c.Height < height
	})
	if proof := s.EncodeRefutation(); len(proof) <= message.MaxProof {
		return proof
	}
	return nil
}

// sendIfCurrent sends a proof, which may be nil, unless the neighbour's software knows no refutations.
func (l *loop) sendIfCurrent(to wire.PeerID, proof []byte) {
	if proof != nil && l.knowsRefutations[to] {
		l.send(to, &message.Evidence{Proof: proof})
	}
}

// onRefutation verifies a refutation. One that is not valid by this peer's rules is ignored, since the sender's chain may have other rules.
func (d *Driver) onRefutation(from wire.PeerID, raw []byte) error {
	s, err := chain.DecodeSnapshot(raw)
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	if d.Halted() == nil {
		return nil
	}
	d.server.diskReadLimit.wait(from, snapshotInterval)
	state := d.cfg.Ledger.State()
	s.Closing = slices.DeleteFunc(s.Closing, func(c chain.Sealed) bool { return c.Height <= state.Tip.Height })
	if ahead, err := state.Join(s); err == nil {
		d.committer.betweenCommits(func(c *finality.Core) { c.OnRefutation(s, ahead) })
	}
	return nil
}
