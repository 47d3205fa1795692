package ordering

import (
	"context"
	"errors"
	"time"

	"grapevine/block"
	"grapevine/internal/text/auditlog"
)

// stepDownInterval is the interval at which StepDown checks who leads.
const stepDownInterval = 250 * time.Millisecond

// StepDown makes an orderer of BFT hand over its role as the leader. Unlike after HandOver, it may lead again later.
// StepDown returns the leader as soon as another orderer leads and has made the last block, which may be so already.
// If ctx ends before that, the change may still follow.
func (r *Replica) StepDown(ctx context.Context) (leader block.PublicKey, err error) {
	auditlog.Note(ctx, auditlog.Unchanged)
	hasResigned := false
	for {
		if rules := r.cfg.State().Rules(); !rules.BFT || !r.takesPart(rules) {
			return leader, errors.New("this peer is not one of several orderers that agree by BFT")
		}

		// The leader of a later round has made no block yet, and may be down.
		s := r.status.Load()
		isKnown := s.BFT != nil && s.Leader != block.PublicKey{}
		if isKnown && s.BFT.Round == 0 && !s.Leads {
			if hasResigned {
				auditlog.Note(ctx, auditlog.Done)
			}
			return s.Leader, nil
		}

		select {
		case r.stepDown <- struct{}{}:
			hasResigned = hasResigned || s.Leads
			auditlog.Note(ctx, auditlog.Unknown)
		case <-r.ended:
			return leader, errors.New("the orderer has stopped")
		case <-ctx.Done():
		}
		select {
		case <-time.After(stepDownInterval):
		case <-ctx.Done():
			return leader, context.Cause(ctx)
		}
	}
}

// continueStepDown ends this orderer's term. A term ends only with a block, so that an idle chain needs a marker.
func (m *bftMember) continueStepDown() {
	switch {
	case m.core.Round() == 0:
		m.core.Resign()
	case m.cfg.Pool.OldestEligible(m.tip.Height + 1).IsZero():
		m.cfg.Submit(m.newMarker())
	}
}
