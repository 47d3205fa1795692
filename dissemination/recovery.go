package dissemination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
)

// If too few orderers are left, the administrators seal a closing block, which names other orderers. Such a block is not announced:
// one of them submits it to some peers, and the others fetch it by catch-up. The lost orderers may have signed blocks at the same
// heights. If they return, these blocks are no evidence, and halt nobody.
//
// Such a block also ends a halt. Peers halt when an orderer has signed two blocks at one height, as after the theft of its key. The
// administrators then replace the orderer, and their block follows one of the two.

// isRecovered reports whether the administrators have sealed a closing block at a height or above it, or the operator has decided which
// block is right.
func (d *Driver) isRecovered(height uint64) bool {
	return height <= max(d.recoveredAt.Load(), d.cfg.Trust.Height)
}

// findRecovery finds the last closing block of an administrator in the ledger.
func (d *Driver) findRecovery() {
	state := d.cfg.Ledger.State()
	closing := state.ChangedAt()
	for i := len(closing) - 1; i >= 0 && closing[i] > d.recoveredAt.Load(); i-- {
		h, err := d.cfg.Ledger.Header(closing[i])
		if err != nil {
			return // the ledger begins above it, or has logged the error
		}
		r, _ := state.RulesAt(h.Height)
		isSealed := false // in a network without administrators, the orderer's key seals its own closing block
		if !r.Amendable() {
			s, err := d.cfg.Ledger.Seal(h.Height)
			isSealed = err == nil && s != nil && s.Kind == block.SealByAdministrators
		}
		if isSealed || r.IsRecovery(&h.Header) {
			d.recoveredAt.Store(h.Height)
			return
		}
	}
}

// errDecided means that the operator or the administrators have decided for another block at the same height.
var errDecided = fmt.Errorf("%w: another block is right at this height", errUnsettled)

// checkTrust returns errDecided if the operator or the administrators have decided for another block at the same height. The error also
// matches errUnsettled, since the block is no evidence against anybody.
func (d *Driver) checkTrust(b *block.Block) error {
	if t := d.cfg.Trust; t.Height == b.Height && t.ID != b.ID() {
		return fmt.Errorf("%w: the operator trusts block %s at height %d", errDecided, t.ID, t.Height)
	}
	h := d.decided.Load()
	if h == nil {
		return nil
	}
	isOther := b.Height == h.Height && b.ID() != h.ID() || b.Height+1 == h.Height && b.ID() != h.Parent
	if isOther {
		return fmt.Errorf("%w: the administrators have ended a halt with block %s at height %d", errDecided, h.ID(), h.Height)
	}
	return nil
}

// recovery is the header of a closing block that may end a halt. Done is closed when endHalt has returned.
type recovery struct {
	closing *block.Header
	done    chan struct{}
}

// recovered ends a halt, given the header of a closing block that the administrators have sealed. It returns when the halt has ended. The
// driver's loop must not call it.
func (d *Driver) recovered(closing *block.Header) {
	if !closing.Closing || d.Halted() == nil {
		return
	}
	r := recovery{closing, make(chan struct{})}
	select {
	case d.recoveries <- r:
		<-r.done
	case <-d.done:
	}
}

// endHalt makes this peer append blocks again, if it has halted. The administrators have sealed a closing block: whatever an orderer has
// signed up to that height, the blocks below the closing block are right. If this peer's last block is not one of them, only its operator
// can decide to give it up. EndHalt runs in commitLoop, so that no block is on the way there.
func (d *Driver) endHalt(closing *block.Header) {
	d.inLoop(func(l *loop, now time.Time) {
		tip := l.cfg.Ledger.Tip()
		isOlder := closing.Height < l.haltHeight // it has ended an earlier halt
		if l.haltErr == nil || l.isLeftOut || isOlder || closing.Height <= tip.Height {
			return
		}
		if closing.Height == tip.Height+1 && closing.Parent != tip.ID {
			l.haltLeftOut(tip.Height, closing.Parent)
			return
		}
		l.log.Warn("the administrators have ended the halt: this peer goes on", "from", tip.Height+1, "closing", closing.Height, "id", closing.ID(), "halt", l.haltErr)
		l.recoveredAt.Store(max(l.recoveredAt.Load(), closing.Height))
		l.decided.Store(closing)
		l.setHalted(nil)
		l.evidence, l.evidenceErr, l.undecided = nil, nil, nil
		l.rejectAbove(now, tip)
		l.reportHalted(nil)
	})
}

// checkRecovered checks a block with a seal of the administrators. The error matches errUnsettled if missing blocks may still change
// the rules.
func (d *Driver) checkRecovered(b *block.Block, s *block.Seal) (*chain.Checked, error) {
	if err := d.checkTrust(b); err != nil {
		return nil, err
	}
	r, settled := d.cfg.Ledger.State().RulesAt(b.Height)
	c, err := r.CheckSealed(b, s, chain.Verified{Tx: d.inPool})
	if errors.Is(err, block.ErrUnsupported) {
		d.reportOutdated(b.Height, err)
	}
	if err != nil && (!settled || errors.Is(err, block.ErrUnsupported)) {
		return nil, fmt.Errorf("%w: %w", errUnsettled, err)
	}
	if err != nil {
		return nil, err
	}
	d.seals.add(b.ID(), b.Height, s, d.cfg.Ledger.Tip().Height) // the block may also be in progress as a proposed one, without its seal
	d.recovered(&b.Header)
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
	}
	for _, b := range blocks {
		if err := d.appendRecovered(ctx, b); err != nil {
			return fmt.Errorf("block %s at height %d: %w", b.ID().Short(), b.Height, err)
		}
	}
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
			err = l.Check(b.Block)
		}
		if err != nil {
			return err
		}
		c = c.Compact()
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
