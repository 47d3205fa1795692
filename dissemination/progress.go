package dissemination

import (
	"fmt"
	"time"

	"grapevine/dissemination/catchup"
)

// CatchupGap is the number of blocks by which a peer may be behind without having to catch up.
const CatchupGap = catchup.Gap

// Progress returns how far this peer has caught up.
func (d *Driver) Progress() catchup.Progress { return *d.view.progress.Load() }

// NextBlock returns the height of the next block if this peer is behind, and otherwise zero. A peer that can begin at a chain summary does
// not need the next block.
func (d *Driver) NextBlock() uint64 {
	if p := d.Progress(); !p.Joining && p.Claimed > 0 {
		return d.cfg.Ledger.Tip().Height + 1
	}
	return 0
}

// SetNextBlockFound sets whether any member has the block of NextBlock. This peer cannot catch up if none has.
func (d *Driver) SetNextBlockFound(found bool) {
	d.post(func(l *loop, _ time.Time) { l.nextDeleted = !found })
}

// SetAtTip sets whether a quorum of the orderers confirms this peer's height. That refutes neighbours which claim to have pruned
// the next block.
func (d *Driver) SetAtTip(isAtTip bool) {
	d.post(func(l *loop, _ time.Time) { l.isAtTip = isAtTip })
}

// CatchupError returns an error if this peer cannot catch up: no member has the next block any more, or this software cannot apply the
// next change of the rules.
func (d *Driver) CatchupError() error { return d.view.catchupError() }

func (v *chainView) catchupError() error {
	if c := v.outdatedSoftware.Load(); c != nil && c.height > v.cfg.Ledger.Tip().Height {
		return c.err
	}
	if first := v.firstAvailable.Load(); first > 0 {
		return fmt.Errorf("no peer has the block at height %d any more, the oldest that the neighbours have is at height %d: connect a peer that keeps older blocks (bootstrap), or move this peer's ledger away (peer ledger reset) and start again, so that it begins at a chain summary; if a lagging peer sends it the old blocks again, stop that peer first, or lower keep",
			v.cfg.Ledger.Tip().Height+1, first)
	}
	return nil
}

// updateProgress copies the core's progress for other goroutines, and acts on its changes. It logs an error as soon as this peer cannot catch up any more.
func (l *loop) updateProgress() {
	if p, before := l.core.Progress(), *l.view.progress.Load(); p != before {
		l.view.progress.Store(&p)
		if p.Installing && !before.Installing {
			l.beginInstall()
		}
		if p.BackfillStalled && !before.BackfillStalled {
			signal(l.backfiller.stalled)
		}
	}
	if p := l.view.progress.Load(); p.Confirmed == 0 && !p.Joining {
		l.cfg.Ledger.SetJoining(false)
	}
	first := l.core.FirstAvailable()
	if !l.nextDeleted && !l.view.progress.Load().NextBlockLost {
		first = 0
	}
	isDoubtful := l.isAtTip || l.view.progress.Load().Uncorroborated
	if first > 0 && (l.beginAnew(first) || isDoubtful) {
		first = 0
	}
	if before := l.view.firstAvailable.Swap(first); first > 0 && before == 0 {
		l.log.Error("this peer cannot catch up", "err", l.view.catchupError())
	}
}
