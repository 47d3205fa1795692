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

// halt makes this peer stop appending blocks. Committed blocks stay in the ledger, and are still served.
func (l *loop) halt(height uint64, reason error) {
	if l.haltErr != nil {
		return
	}
	l.haltHeight = height
	l.setHalted(fmt.Errorf("halted at height %d: %w", height, reason))
	l.log.Error("the orderer broke the rules, no more of its blocks are appended", "height", height, "err", reason)
	l.reportHalted(l.haltErr)
}

// setHalted sets why this peer appends no more blocks. Nil means that it goes on.
func (l *loop) setHalted(reason error) {
	l.haltErr = reason
	if reason == nil {
		l.haltReason.Store(nil)
		return
	}
	l.haltReason.Store(&reason)
}

// reportHalted calls OnHalted.
func (l *loop) reportHalted(reason error) {
	if l.cfg.OnHalted != nil {
		l.cfg.OnHalted(reason)
	}
}

// haltWithEvidence halts this peer, stores the evidence and broadcasts it. If the peer halted earlier without
// evidence, the evidence is still stored and broadcast.
func (l *loop) haltWithEvidence(e *chain.Evidence, reason error) {
	if l.evidence != nil || errors.Is(reason, errUnsettled) || l.isRecovered(e.Height()) { // an unsettled block may be valid
		return
	}
	if l.isProposal(e.Height()) {
		l.refuseProposal(&e.First, reason)
		return
	}
	l.evidence = e.Encode()
	l.halt(e.Height(), reason)
	l.storeEvidence()
	for _, p := range l.neighbours {
		l.spreadEvidence(p)
	}
}

// evidenceRetryInterval is the interval between attempts to store evidence while the disk fails. It is short compared
// with the time that an operator needs to free space (a guess).
const evidenceRetryInterval = 10 * time.Second

// storeEvidence writes the evidence to the disk, and retries until the write succeeds. Without the file the node
// would not be halted after a restart, and could follow the orderer's other chain. A failure is reported to OnHalted,
// so that readiness checks show the failure.
func (l *loop) storeEvidence() {
	if l.cfg.KeepEvidence == nil {
		return
	}
	err := l.cfg.KeepEvidence(l.evidence)
	switch {
	case err != nil:
		if l.evidenceErr == nil {
			l.log.Error("the proof is not on the disk, and a restart would forget it: make the disk take it before the node is stopped", "again", evidenceRetryInterval, "err", err)
		}
		time.AfterFunc(evidenceRetryInterval, func() { l.post(func(l *loop, _ time.Time) { l.storeEvidence() }) })
		l.reportHalted(fmt.Errorf("%w; the proof is not on the disk, and a restart would forget it: make the disk take it before the node is stopped: %w", l.haltErr, err))
	case l.evidenceErr != nil:
		l.log.Info("the proof is on the disk now")
		l.reportHalted(l.haltErr)
	}
	l.evidenceErr = err
}

// EvidenceErr returns the error of the last attempt to store the evidence, or nil. It may be called only after Run
// has ended.
func (d *Driver) EvidenceErr() error { return d.evidenceErr }

// spreadEvidence sends the evidence to a neighbour, if there is any that fits into a message.
func (l *loop) spreadEvidence(to wire.PeerID) {
	if n := len(l.evidence); n > 0 && n <= message.MaxProof {
		l.send(to, &message.Evidence{Proof: l.evidence})
	}
}

// handleEquivocation halts this peer because of two different signed headers at one height.
func (l *loop) handleEquivocation(a, b *block.SignedHeader) {
	if a.Producer != b.Producer { // neither orderer has equivocated, but this peer cannot know which block is valid
		l.halt(a.Height, fmt.Errorf("two orderers have signed a block each, %s and %s", a.Header.ID(), b.Header.ID()))
		return
	}
	l.haltWithEvidence(chain.Equivocation(*a, *b), fmt.Errorf("the orderer signed two blocks at height %d, %s and %s", a.Height, a.Header.ID(), b.Header.ID()))
}

// handleInvalidBlock halts this peer because of a signed block that is invalid in every chain.
func (l *loop) handleInvalidBlock(b *block.Block, reason error) {
	l.haltWithEvidence(chain.InvalidBlock(b), fmt.Errorf("the orderer signed an invalid block: %w", reason))
}

// handleMalformedPart halts this peer because of an ID list or a body that matches the signed root, but is malformed.
func (l *loop) handleMalformedPart(h *block.SignedHeader, part message.Part, data []byte, reason error) {
	e := chain.MalformedPart(h, data, part == message.PartBody)
	l.haltWithEvidence(e, fmt.Errorf("the orderer signed an invalid block: %w", reason))
}

// onEvidence verifies evidence from a peer.
func (d *Driver) onEvidence(m *message.Evidence) error {
	if chain.IsSealedHeader(m.Proof) {
		return d.onSealedHeader(m.Proof)
	}
	e, err := chain.DecodeEvidence(m.Proof)
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	rules, settled := d.cfg.Ledger.State().RulesAt(e.Height())
	if !settled || rules.NeedsSeal() || d.isRecovered(e.Height()) { // the sender may know blocks that change the rules
		return nil
	}
	if err := e.VerifyWith(rules); err != nil {
		return err
	}
	d.post(func(l *loop, _ time.Time) {
		l.haltWithEvidence(e, fmt.Errorf("a peer sent evidence that the orderer broke the rules at height %d", e.Height()))
	})
	return nil
}

// checkAgainstChain halts this peer if the ledger has another block at the height of a signed header.
func (d *Driver) checkAgainstChain(h *block.SignedHeader, id block.ID) {
	if h.Height > d.cfg.Ledger.Tip().Height || d.isProposal(h.Height) || d.isRecovered(h.Height) {
		return
	}
	if stored, err := d.cfg.Ledger.Header(h.Height); err == nil && stored.Header.ID() != id {
		d.post(func(l *loop, _ time.Time) { l.handleEquivocation(&stored, h) })
	}
}

// headerPair holds two signed headers at one height.
type headerPair struct{ first, second block.SignedHeader }

// contradicts reports whether another signed block in progress has the same height. If so, it halts this peer. If a missing
// block below may still change the orderers, it postpones the decision: one of the two blocks may be by a former orderer.
func (l *loop) contradicts(h *block.SignedHeader, id block.ID) bool {
	other := l.blocks.conflicting(h.Height, id)
	if other == nil || l.isProposal(h.Height) || l.isRecovered(h.Height) {
		return false
	}
	rules, settled := l.cfg.Ledger.State().RulesAt(h.Height)
	if rules.IsRecovery(&other.Header) || rules.IsRecovery(&h.Header) { // a lost orderer has signed the other block
		return false
	}
	if settled {
		l.handleEquivocation(other, h)
	} else {
		l.undecided = &headerPair{*other, *h}
	}
	return true
}

// decideConflict halts this peer if both headers of a postponed decision are by current orderers.
func (l *loop) decideConflict() {
	pair := l.undecided
	if pair == nil {
		return
	}
	rules, settled := l.cfg.Ledger.State().RulesAt(pair.first.Height)
	if !settled {
		return
	}
	l.undecided = nil
	if rules.CheckHeader(&pair.first) == nil && rules.CheckHeader(&pair.second) == nil {
		l.handleEquivocation(&pair.first, &pair.second)
	}
}
