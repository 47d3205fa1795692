package dissemination

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// handleMalformedPart handles an ID list or a body that matches the signed root, but is malformed.
func (l *loop) handleMalformedPart(h *block.SignedHeader, part message.Part, data []byte, reason error) {
	l.handleInvalid(chain.MalformedPart(h, data, part == message.PartBody), reason)
}

// handleInvalid handles a signed block that is invalid in every chain.
func (l *loop) handleInvalid(e *chain.Evidence, reason error) {
	switch state := l.cfg.Ledger.State(); {
	case !errors.Is(reason, errUnsettled): // an unsettled block may be valid
		l.finality.Faulty(&e.First, e, fmt.Errorf("the orderer signed an invalid block: %w", reason))
	case errors.Is(reason, block.ErrUnsupported) && state.Rules().BFT && e.First.Height == state.Tip.Height+1:
		// Orderers that wait for the block would fetch it again and again. Catch-up finds it if it is sealed.
		l.refuseProposal(&e.First, reason)
	}
}

// onEvidence verifies evidence from a peer.
func (d *Driver) onEvidence(from wire.PeerID, m *message.Evidence) error {
	if snapshot, ok := chain.CutRefutation(m.Proof); ok {
		return d.onRefutation(from, snapshot)
	}
	if header, ok := chain.CutInquiry(m.Proof); ok {
		return d.onInquiry(from, header)
	}
	if chain.IsSealedHeader(m.Proof) {
		return d.onSealedHeader(m.Proof)
	}
	e, err := chain.DecodeEvidence(m.Proof)
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	d.server.refute(from, &e.First)
	rules := d.view.decisions.Load().WantsEvidence(d.cfg.Ledger.State(), e)
	if rules == nil {
		return nil
	}
	if err := e.VerifyWith(rules); err != nil {
		return err
	}
	d.post(func(l *loop, _ time.Time) { l.finality.OnEvidence(e) })
	return nil
}

// onSealedHeader verifies the proof that a block is final. A header that is not valid by this peer's rules is ignored, since the
// sender's chain may have other rules.
func (d *Driver) onSealedHeader(raw []byte) error {
	s, err := chain.DecodeSealedHeader(raw)
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	state := d.cfg.Ledger.State()
	rules, _ := state.RulesAt(s.Height)
	if s.VerifyWith(rules) != nil {
		return nil
	}
	if s.Height > state.Tip.Height {
		if s.Seal.Kind == block.SealByAdministrators {
			d.committer.recovered(&s.Header)
		}
	} else if own, err := d.cfg.Ledger.Header(s.Height); err == nil && own.Header != s.Header {
		d.post(func(l *loop, _ time.Time) { l.finality.OnSealedHeader(s, own.Header.ID()) })
	}
	return nil
}

// checkAgainstChain passes a verified header to the core if the ledger has another block at its height.
func (v *chainView) checkAgainstChain(h *block.SignedHeader, id block.ID) {
	if h.Height > v.cfg.Ledger.Tip().Height {
		return
	}
	if stored, err := v.cfg.Ledger.Header(h.Height); err == nil && stored.Header.ID() != id {
		v.post(func(l *loop, _ time.Time) {
			l.finality.Announced(id, &h.Header)
			l.finality.Contradicts(&stored, h)
		})
	}
}

// contradicts reports whether a verified header has to be dropped, because the rules have changed since it was verified, or because
// another block in progress has the same height.
func (l *loop) contradicts(h *block.SignedHeader, id block.ID) bool {
	if other := l.blocks.conflicting(h.Height, id); other != nil {
		return l.finality.Contradicts(other, h)
	}
	return !l.finality.IsCurrent(&h.Header)
}
