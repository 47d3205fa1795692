package dissemination

import (
	"fmt"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/p2p/wire"
)

// haltState is a copy of the finality core's halt, for other goroutines.
type haltState struct{ reason, storeErr error }

// Halted returns the reason why this peer appends no more blocks, or nil.
func (d *Driver) Halted() error { return d.view.halted() }

func (v *chainView) halted() error { return v.halt.Load().reason }

// EvidenceErr returns the error of the last attempt to store the evidence, or nil.
func (d *Driver) EvidenceErr() error { return d.view.halt.Load().storeErr }

// drainFinality carries out the finality core's effects until there are none.
func (l *loop) drainFinality(now time.Time) {
	for list := l.finality.Effects(); len(list) > 0; list = l.finality.Effects() {
		l.publishFinality()
		for _, x := range list {
			l.applyFinality(now, x)
		}
	}
}

// publishFinality copies the finality core's state for other goroutines.
func (l *loop) publishFinality() {
	l.view.decisions.Store(new(l.finality.Decisions()))
	l.view.halt.Store(&haltState{l.finality.Halted(), l.finality.StoreErr()})
}

// applyFinality carries out an effect of the finality core.
func (l *loop) applyFinality(now time.Time, x finality.Effect) {
	switch x := x.(type) {
	case finality.Final:
		l.blocks.setSeal(x.Seal.Block, x.Seal.Seal)
		l.core.Sealed(now, x.From, x.Seal)
	case finality.Partial:
		l.core.PartlySealed(x.From, x.Seal)
	case finality.Missing:
		l.core.Receive(now, x.From, x.Seal, nil)
	case finality.Ahead:
		l.core.SealedAhead(now, x.From, x.Height)
	case finality.Evict:
		l.displace(now, x.Block)
	case finality.Send:
		recipients := []wire.PeerID{x.To}
		if x.To == "" {
			recipients = l.neighbours
		}
		for _, to := range recipients {
			l.send(to, &message.Evidence{Proof: x.Proof})
		}
	case finality.Repeat:
		for _, to := range l.neighbours {
			l.sendIfCurrent(to, x.Proof)
		}
		for _, to := range l.peers.unadmitted.list() {
			l.sendIfCurrent(to, x.Inquiry)
		}
	case finality.Refuse:
		l.refuseProposal(x.Header, x.Reason)
	case finality.Store:
		if l.cfg.KeepEvidence != nil {
			l.finality.Stored(now, l.cfg.KeepEvidence(x.Proof))
		}
	case finality.StoreFailed:
		if x.First {
			l.log.Error("the proof is not on the disk, and a restart would forget it: make the disk take it before the node is stopped", "again", finality.StoreInterval, "err", x.Err)
		}
		l.reportHalted(fmt.Errorf("%w; the proof is not on the disk, and a restart would forget it: make the disk take it before the node is stopped: %w", l.view.halted(), x.Err))
	case finality.StoreSucceeded:
		l.log.Info("the proof is on the disk now")
		l.reportHalted(l.view.halted())
	case finality.Halted:
		l.log.Error("the orderer broke the rules, no more of its blocks are appended", "height", x.Height, "err", x.Reason)
		l.reportHalted(l.view.halted())
	case finality.LeftOut:
		l.log.Error("this peer's last blocks are not in the chain of the administrators", "from", x.Right.Height, "height", x.Tip.Height, "id", x.Tip.ID, "trust", fmt.Sprintf("%d:%s", x.Right.Height, x.Right.ID))
		l.reportHalted(l.view.halted())
	case finality.OffTrustedBranch:
		l.log.Error("this peer's last block does not lead to the trusted block", "height", x.Tip.Height, "id", x.Tip.ID, "trusted_height", x.Trust.Height, "trusted_id", x.Trust.ID)
		l.reportHalted(l.view.halted())
	case finality.Resumed:
		tip := l.cfg.Ledger.Tip()
		l.log.Warn("the administrators have ended the halt: this peer goes on", "from", tip.Height+1, "closing", x.Closing.Height, "id", x.Closing.ID(), "halt", x.Halt)
		l.rejectAbove(now, tip)
		l.reportHalted(nil)
	case finality.Superseded:
		l.log.Warn("former orderers or administrators have signed something that contradicts the chain", "height", x.Height, "err", x.Reason)
	}
}

// reportHalted calls OnHalted.
func (l *loop) reportHalted(reason error) {
	if l.cfg.OnHalted != nil {
		l.cfg.OnHalted(reason)
	}
}
