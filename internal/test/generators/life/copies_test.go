package life

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing/synctest"

	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testapp"
)

// This file knows all copies of the right state, wherever they are, and checks that one of them still leads to the chain's tip.

// span is a range of heights. It includes both ends.
type span struct{ first, last uint64 }

// covers reports whether each wanted height is in one of the spans.
func covers(spans []span, wanted span) bool {
	for height := wanted.first; height <= wanted.last; height++ {
		if !slices.ContainsFunc(spans, func(s span) bool { return s.first <= height && height <= s.last }) {
			return false
		}
	}
	return true
}

// beginArchive lets the operators export all further blocks, if the orderer runs no application. It then prunes without regard to
// the replicas, so nothing else would have the blocks that an absent one misses. Only the replicas keep the earlier blocks.
func (w *network) beginArchive() {
	if w.setup.Mishaps && !w.setup.certifies() {
		w.growBy(3)
		w.converge()
		w.archives = []span{{w.anchor().height() + 1, math.MaxUint64}}
	}
}

func (p *peer) blocks() span { return span{p.ledger().Base(), p.height()} }

// hasBlocksAfter reports whether each block above a height is in some ledger or archive.
func (w *network) hasBlocksAfter(height uint64) bool {
	wanted := span{height + 1, w.history.delivered.Load()}
	spans := slices.Clone(w.archives)
	for _, p := range w.peers() {
		spans = append(spans, p.blocks())
		spans = append(spans, p.aside.ledgers...)
	}
	return covers(spans, wanted)
}

// isWrong reports whether a hash is known to be wrong. That is not known until the anchor has the block.
func (w *network) isWrong(height uint64, hash []byte) bool {
	right, _ := w.history.outcomeAt(height)
	return right != nil && !bytes.Equal(hash, right)
}

// isRight reports whether an application has a whole state, and the right one for its height.
func (w *network) isRight(a *testapp.App) bool {
	state := a.State()
	isKnown := w.history.delivered.Load() >= state.Height || w.faultyBlock.Load() == 0
	return a.IsWhole() && isKnown && !w.isWrong(state.Height, state.Hash)
}

func (p *peer) hasWrongState() bool {
	state := p.app.State()
	return p.w.isWrong(state.Height, state.Hash)
}

// servesRightState reports whether a peer is a ready replica at the tip, with the right state.
func (p *peer) servesRightState() bool {
	return p.app != nil && p.isReady() && p.w.isRight(p.app.App) && p.app.State().Height+1 >= p.w.anchor().height()
}

// goodSnapshots returns a peer's snapshots that are certified, complete, readable and right.
func (p *peer) goodSnapshots() []*snapshots.Snapshot {
	store, _ := snapshots.Open(filepath.Join(p.home.dir, homefile.Snapshots), nil) // the node may be deleting one
	return slices.DeleteFunc(store.All(), func(s *snapshots.Snapshot) bool {
		_, isUnreadable := p.w.unreadable.at(s.Height())
		isRestorable := !isUnreadable && s.IsComplete() && s.WasCertified(p.w.anchor().ledger().State())
		return !isRestorable || p.w.isWrong(s.Height(), s.Manifest.State.Hash)
	})
}

// canRestoreAlone reports whether a peer has a good snapshot, and the blocks after it.
func (p *peer) canRestoreAlone() bool {
	return slices.ContainsFunc(p.goodSnapshots(), func(s *snapshots.Snapshot) bool { return p.ledger().Base() <= s.Height()+1 })
}

func (p *peer) canRebuildAlone() bool { return p.ledger().Base() == 1 || p.canRestoreAlone() }

// hasRightCopy reports whether a peer has a state or a snapshot from which the existing blocks lead to the right state.
func (p *peer) hasRightCopy() bool {
	w := p.w
	leadsToTip := func(a *testapp.App) bool {
		state := a.State()
		return a.IsWhole() && !w.isWrong(state.Height, state.Hash) && w.hasBlocksAfter(state.Height)
	}
	if leadsToTip(p.app.App) || slices.ContainsFunc(p.aside.states, leadsToTip) {
		return true
	}
	return slices.ContainsFunc(p.goodSnapshots(), func(s *snapshots.Snapshot) bool { return w.hasBlocksAfter(s.Height()) })
}

// checkCopies checks that the right state can be rebuilt.
func (w *network) checkCopies() {
	if !w.setup.Mishaps {
		return
	}
	synctest.Wait() // so that no copy moves while they are counted
	for _, p := range w.replicas() {
		p.wasWrong = p.wasWrong || p.hasWrongState()
	}
	if w.hasBlocksAfter(0) || slices.ContainsFunc(w.replicas(), (*peer).hasRightCopy) {
		return
	}

	var states strings.Builder
	for _, p := range w.replicas() {
		fmt.Fprintf(&states, "\n%v: state at height %d, whole %v, wrong %v, %d states aside, %d good snapshots",
			p, p.app.State().Height, p.app.IsWhole(), p.hasWrongState(), len(p.aside.states), len(p.goodSnapshots()))
	}
	w.stalled("the right state cannot be rebuilt", &states)
}
