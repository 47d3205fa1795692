package life

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
)

// The actions that only lives with BFT have.
const (
	switchAction   = "switch to BFT"
	wipeAction     = "wipe an orderer"
	copyAction     = "copy an orderer's home"
	rollBackAction = "roll an orderer back"
)

const ordererLog = "orderer.wal"

// addBFT makes a life begin with BFT, or switch to it at any moment, and mixes in the faults that BFT allows.
func addBFT(rng *rand.Rand, s *setup, steps []step) []step {
	insert := func(at int, action string) {
		added := choose(rng, steps...) // so that it often concerns the same peer
		added.Action, added.Arg = action, rng.IntN(720)
		steps = slices.Insert(steps, at, added)
	}
	first := 0
	if s.BFT = rng.IntN(2) == 0; s.BFT {
		s.Orderers = choose(rng, 2, 3, 4, 4, 4, 4, 5)
		s.Peers = s.FirstOrderer + s.Orderers + 1
	} else {
		s.Peers = max(s.Peers, 4) // so that one orderer can become four
		first = rng.IntN(len(steps))
		insert(first, switchAction)
		insert(first+1+rng.IntN(len(steps)-first), switchAction) // the first one may not apply
		first++
	}
	for range rng.IntN(6) {
		insert(first+rng.IntN(len(steps)-first+1), choose(rng, wipeAction, wipeAction, copyAction, rollBackAction, rollBackAction))
	}
	if s.BFT {
		s.LateSeconds = choose(rng, 0, 15) // the others wait 10 s for it
	}
	return steps
}

// switchToBFT switches the ordering. The same change may add orderers up to four, or replace one.
func switchToBFT(w *network, r *chain.Rules, s step) []chain.Step {
	add, remove := variant(s.Arg, 0, 4-len(r.Orderers), 4-len(r.Orderers), 1), variant(s.Arg, 0, 0, 0, 1)
	steps := slices.DeleteFunc(w.changeOrderers(r, s, add, remove), func(s chain.Step) bool { return s.Action == chain.SetOrdererThreshold })
	return append(steps, chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
}

// ordersByBFT reports whether rules name several orderers that agree by BFT.
func ordersByBFT(r *chain.Rules) bool { return r.BFT && len(r.Orderers) > 1 }

// onBFTOrderer returns an action whose step selects one of several orderers of BFT.
func onBFTOrderer(run func(*network, step) bool) func(*network, step) bool {
	return func(w *network, s step) bool {
		r := w.anchor().rules()
		if !ordersByBFT(r) {
			return false
		}
		s.Peer = w.find(s, func(p *peer) bool { return p != w.anchor() && r.IsOrderer(p.key.Public()) }).number - 1
		return run(w, s)
	}
}

// wipe deletes an orderer's log, or all but its key.
func (w *network) wipe(s step) bool {
	return replacing(func(p *peer) {
		if variant(s.Arg/2, true, false) {
			p.replaceHome(nil)
			return
		}
		p.hasForgot.Store(true)
		w.must(os.RemoveAll(filepath.Join(p.home.dir, ordererLog)))
	})(w, s)
}

// rollBack gives an orderer an old copy of its home, with its log, unless that would make more than f orderers faulty.
func (w *network) rollBack(s step) (isDone bool) {
	if p := w.selected(s); p.image == nil {
		if !p.runs() {
			return false
		}
		p.copyHome()
		w.pass(variant(s.Arg/2, 100*time.Millisecond, 500*time.Millisecond, 3*time.Second))
	}
	replacing(func(p *peer) {
		r, height := w.anchor().rules(), w.anchor().height()
		others := slices.DeleteFunc(w.peers(), func(other *peer) bool { return other == p || other.oldCopyUntil <= height })
		if isDone = len(others) < (len(r.Orderers)-1)/3; isDone {
			p.mayEquivocate.Store(true)
			p.oldCopyUntil = height + 1 // it was not ahead of the anchor
			p.replaceHome(p.image)
		}
	})(w, s)
	return isDone
}

// quorumHasState reports whether enough orderers of BFT know what they have voted. All others must then return by themselves.
func (w *network) quorumHasState() bool {
	r := w.anchor().rules()
	knowing := slices.DeleteFunc(w.peers(), func(p *peer) bool { return !r.IsOrderer(p.key.Public()) || p.mayLackState() })
	return ordersByBFT(r) && len(knowing) >= r.Threshold
}

// mayLackState reports whether a peer has had a reason to lack its state, and has no log of BFT. Raft makes no use of a witness.
func (p *peer) mayLackState() bool {
	content, err := os.ReadFile(filepath.Join(p.home.dir, ordererLog))
	if !errors.Is(err, fs.ErrNotExist) {
		p.w.must(err)
	}
	return (p.hasForgot.Load() || p.joinedEarly.Load() && !p.w.setup.BFT) && !bytes.HasPrefix(content, []byte("GVB"))
}

// checkPayload is the application's check of transactions, which must never see a marker.
func (w *network) checkPayload(t *block.Tx) error {
	if t.Kind == block.KindMarker {
		w.fail("an application is asked about a marker", "transaction %s", t.ID().Short())
	}
	return nil
}
