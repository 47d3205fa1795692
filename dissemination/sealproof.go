package dissemination

import (
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A seal signs the ID of a block, and not its height, which the sender could forge. So a seal contradicts another block only if this
// peer knows the header. Otherwise it answers with its own sealed header. If the sender really has another chain, one of the two peers
// gets the proof from the other.

// sendSealedHeader proves to a neighbour that this peer's block at a height is final, if it has a seal.
func (d *Driver) sendSealedHeader(to wire.PeerID, height uint64) {
	h, err := d.cfg.Ledger.Header(height)
	if err != nil {
		return
	}
	if s, err := d.cfg.Ledger.Seal(height); err == nil && s != nil {
		d.send(to, &message.Evidence{Proof: (&chain.SealedHeader{SignedHeader: h, Seal: s}).Encode()})
	}
}

// onSealedHeader halts this peer if its chain has another block at the height of a sealed one. A header that is not valid by this
// peer's rules is ignored, since the two chains may have different rules.
func (d *Driver) onSealedHeader(raw []byte) error {
	s, err := chain.DecodeSealedHeader(raw)
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	l := d.cfg.Ledger
	rules, _ := l.State().RulesAt(s.Height)
	byAdministrators := s.Seal.Kind == block.SealByAdministrators
	if s.Height > l.Tip().Height {
		if byAdministrators && d.Halted() != nil && s.VerifyWith(rules) == nil {
			d.recovered(&s.Header)
		}
		return nil
	}
	own, err := l.Header(s.Height)
	if err != nil || own.Header == s.Header { // the ledger does not have this height, or it has this block
		return nil
	}
	if d.isRecovered(s.Height) && !byAdministrators || s.VerifyWith(rules) != nil {
		return nil
	}
	d.post(func(l *loop, _ time.Time) {
		if byAdministrators && !l.isRecovered(s.Height) {
			l.haltLeftOut(s.Height, s.Header.ID())
			return
		}
		l.halt(s.Height, fmt.Errorf("two blocks are sealed, %s and %s", own.Header.ID(), s.Header.ID()))
	})
	return nil
}

// haltLeftOut makes this peer stop, because the administrators have replaced lost orderers, and their chain has another block at a
// height, with the given ID. Only the operator can decide to follow that chain, since this peer's own blocks are final too.
func (l *loop) haltLeftOut(height uint64, id block.ID) {
	if l.isLeftOut {
		return
	}
	l.isLeftOut = true
	tip := l.cfg.Ledger.Tip()
	l.setHalted(fmt.Errorf("the administrators have replaced lost orderers, and the chain goes on without this peer's blocks from height %d to %d, the last of which is %s: if the administrators confirm that, follow their chain with peer start --trust %d:%s", height, tip.Height, tip.ID, height, id))
	l.log.Error("this peer's last blocks are not in the chain of the administrators", "from", height, "height", tip.Height, "id", tip.ID, "trust", fmt.Sprintf("%d:%s", height, id))
	l.reportHalted(l.haltErr)
}
