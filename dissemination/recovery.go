package dissemination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/internal/text/auditlog"
)

// The administrators' closing block, which replaces lost orderers or ends a halt, is not announced. An administrator submits it to some
// peers, and the others fetch it by catch-up. Package finality decides what follows from it.

// lastRecovery returns the administrators' last closing block in the ledger, or nil.
func (v *chainView) lastRecovery() *chain.SealedHeader {
	state := v.cfg.Ledger.State()
	for _, height := range slices.Backward(state.ChangedAt()) {
		if s := v.sealedHeader(height); s != nil && finality.IsRecovery(state, s) {
			return s
		}
	}
	return nil
}

// errDecided means that the operator or the administrators have decided for another block at the same height.
var errDecided = fmt.Errorf("%w: another block is right at this height", errUnsettled)

// checkTrust returns errDecided if the operator or the administrators have decided for another block at the same height. The error also
// matches errUnsettled, since the block is no evidence against anybody.
func (v *chainView) checkTrust(b *block.Block) error {
	if err := v.decisions.Load().Check(b.Height, b.ID()); err != nil {
		return fmt.Errorf("%w: %w", errDecided, err)
	}
	return nil
}

// recovered ends a halt, given the header of a closing block that the administrators have sealed. It returns when the halt has ended. The
// driver's loop must not call it.
func (cm *committer) recovered(closing *block.Header) {
	if cm.view.halted() != nil || cm.view.decisions.Load().IsProvisional() {
		cm.betweenCommits(func(c *finality.Core) { c.EndHalt(closing) })
	}
}

// betweenCommits calls the finality core while no block is being appended, and waits for that. The driver's loop must not call it.
func (cm *committer) betweenCommits(call func(*finality.Core)) {
	ended := make(chan struct{})
	inCommitter := func() {
		defer close(ended)
		cm.inLoop(func(l *loop, now time.Time) {
			call(l.finality)
			l.drainFinality(now)
		})
	}
	select {
	case cm.calls <- inCommitter:
		<-ended
	case <-cm.done:
	}
}

// checkRecovered checks a block with a seal of the administrators. The error matches errUnsettled if missing blocks may still change
// the rules.
func (d *Driver) checkRecovered(b *block.Block, s *block.Seal) (*chain.Checked, error) {
	if err := d.view.checkTrust(b); err != nil && !d.view.decisions.Load().IsProvisional() {
		return nil, err
	}
	r, settled := d.cfg.Ledger.State().RulesAt(b.Height)
	c, err := r.CheckSealed(b, s, chain.Verified{Tx: d.inPool})
	if errors.Is(err, block.ErrUnsupported) {
		d.view.reportOutdated(&b.Header, s, err)
	}
	if err != nil && (!settled || errors.Is(err, block.ErrUnsupported)) {
		return nil, fmt.Errorf("%w: %w", errUnsettled, err)
	}
	if err != nil {
		return nil, err
	}
	d.committer.recovered(&b.Header)
	if err := d.view.checkTrust(b); err != nil {
		return nil, err
	}
	return c, nil
}

// ErrBehind means that this peer lacks blocks below a submitted one.
var ErrBehind = errors.New("this peer is behind")

// Recover appends blocks that the administrators have sealed, and returns when they are durable. Blocks that the ledger already has
// are no error.
func (d *Driver) Recover(ctx context.Context, blocks []chain.Sealed) error {
	if last := blocks[len(blocks)-1]; d.Halted() != nil && last.Seal != nil && last.Seal.Kind == block.SealByAdministrators {
		if _, err := d.checkRecovered(last.Block, last.Seal); err != nil { // ends the halt, so that the blocks below can be appended
			return fmt.Errorf("block %s at height %d: %w", last.ID().Short(), last.Height, err)
		}
		if d.Halted() == nil {
			auditlog.Note(ctx, auditlog.Unknown)
		}
	}
	for _, b := range blocks {
		if err := d.appendRecovered(ctx, b); err != nil {
			return fmt.Errorf("block %s at height %d: %w", b.ID().Short(), b.Height, err)
		}
	}
	auditlog.Note(ctx, auditlog.Done)
	return nil
}

func (d *Driver) appendRecovered(ctx context.Context, b chain.Sealed) error {
	l := d.cfg.Ledger
	if b.Height > l.Tip().Height {
		if err := d.Halted(); err != nil {
			return err
		}
		if b.Height > l.Tip().Height+1 {
			return fmt.Errorf("%w, at height %d", ErrBehind, l.Tip().Height)
		}
		if b.Seal == nil || b.Seal.Kind != block.SealByAdministrators {
			return errors.New("it has no seal of the administrators")
		}
		c, err := d.checkRecovered(b.Block, b.Seal)
		if err == nil {
			_, err = l.Prepare(c)
		}
		if err != nil {
			return err
		}
		c = c.Compact()
		auditlog.Note(ctx, auditlog.Unknown) // this block stays even if a later one is refused
		d.post(func(l *loop, now time.Time) {
			l.blocks.addChecked(c)
			l.core.Recovered(message.Describe(&c.Block.Header))
		})
		if err := l.Await(ctx, b.Height, d.done); err != nil {
			return err
		}
	}
	h, err := l.Header(b.Height)
	if err == nil && h.Header != b.Header {
		err = fmt.Errorf("the chain has another block at this height, %s", h.Header.ID())
	}
	return err
}
