package life

import (
	"slices"
	"testing"
	"time"

	"grapevine/ledger"
)

// action is something that an operator may do. Run reports false if the manual does not allow it at the moment, or if it has no object.
type action struct {
	name   string
	weight int // how often it is chosen, compared with the other actions of a life
	run    func(*network, step) bool
}

// actions is all that happens in lives. A new action needs only a row here.
var actions = []action{
	{"grow", 3, (*network).grow},
	{"toggle the load", 1, (*network).toggleLoad},
	{"probe", 2, (*network).probe},
	{"settle", 1, func(w *network, _ step) bool { w.settle(); return true }},

	{"stop", 1, onRunning((*peer).stop)},
	{"kill", 1, onRunning((*peer).kill)},
	{"start", 3, (*network).startOne},
	{"restart", 1, onRunning(func(p *peer) { p.stop(); p.start() })},
	{"crash", 1, onRunning(func(p *peer) { p.kill(); p.start() })},
	{"long absence", 2, (*network).longAbsence},
	{"power failure", 1, (*network).powerFailure},
	{"disconnect", 1, (*network).disconnect},
	{"change the address", 1, onRunning(func(p *peer) { p.stop(); p.w.giveNewAddress(p); p.start() })},
	{"newcomer", 2, (*network).newcomer},

	{"set keep", 1, (*network).setKeep},
	{"prune", 1, (*network).prune},
	{"move the ledger away", 2, replacing(func(p *peer) { p.home.newLedger() })},
	{"lose all but the key", 1, replacing(func(p *peer) { p.replaceHome(nil) })},
	{"back up", 1, onRunning((*peer).backUp)},
	{"restore", 2, replacing(func(p *peer) { p.replaceHome(p.backup) })},

	{"set max_lifetime", 1, changing(setLifetime)},
	{"set the size limits", 1, changing(setSizes)},
	{"set max_block_txs", 1, changing(setBlockTxs)},
	{"add orderers", 1, changing(addOrderers)},
	{"remove an orderer", 1, changing(removeOrderer)},
	{"replace orderers", 2, changing(replaceOrderers)},
	{"set orderer_threshold", 1, changing(setOrdererThreshold)},
	{"change the administrators", 1, changing(changeAdministrators)},
	{"set admission", 1, changing(setAdmission)},
	{"remove or readmit a peer", 1, changing(toggleMember)},
	{"recover lost orderers", 1, (*network).recoverOrderers},

	// Only addBFT chooses these.
	{switchAction, 0, changing(switchToBFT)},
	{wipeAction, 0, onBFTOrderer((*network).wipe)},
	{copyAction, 0, onBFTOrderer(onRunning((*peer).copyHome))},
	{rollBackAction, 0, onBFTOrderer((*network).rollBack)},
}

func actionNamed(t *testing.T, name string) action {
	all := slices.Concat(actions, writerActions, tagActions, appActions, snapshotActions, stepDownActions, blockRulesActions, mishapActions, outageActions,
		smallDiskActions, gossipActions, retirementActions)
	i := slices.IndexFunc(all, func(a action) bool { return a.name == name })
	if i < 0 {
		t.Fatalf("there is no action %q", name)
	}
	return all[i]
}

// selected returns the peer of a step, which is never the anchor.
func (w *network) selected(s step) *peer { return variant(s.Peer, w.peers()[1:]...) }

// find returns the first peer with a property, from the peer of a step on, or nil. It may be the anchor.
func (w *network) find(s step, has func(*peer) bool) *peer {
	all := w.peers()
	for i := range all {
		if p := variant(w.selected(s).number+i, all...); has(p) {
			return p
		}
	}
	return nil
}

// onRunning returns an action that applies if the selected peer runs.
func onRunning(do func(*peer)) func(*network, step) bool {
	return func(w *network, s step) bool {
		p := w.selected(s)
		if !p.runs() {
			return false
		}
		do(p)
		return true
	}
}

// replacing returns an action that stops the selected peer, replaces files of its home, and starts it. The files stay if the peer has
// blocks that the anchor lacks, since these could be lost for good.
func replacing(replace func(*peer)) func(*network, step) bool {
	return func(w *network, s step) bool {
		p := w.selected(s)
		variant(s.Arg, p.stop, p.kill)()
		defer p.start()
		if !w.waitFor(2*time.Second, func() bool { return p.height() <= w.anchor().height() }) {
			return false
		}
		replace(p)
		return true
	}
}

// grow waits for more blocks under load.
func (w *network) grow(s step) bool { return w.growBy(variant[uint64](s.Arg, 5, 15, 30)) }

// growBy waits for a number of blocks under load. It gives up when the chain stands still.
func (w *network) growBy(blocks uint64) bool {
	defer w.clients.paused.Store(w.clients.paused.Swap(false))
	for end := w.anchor().height() + blocks; w.anchor().height() < end; {
		height := w.anchor().height()
		if !w.waitFor(5*time.Second, func() bool { return w.anchor().height() > height }) {
			return false
		}
	}
	return true
}

func (w *network) toggleLoad(step) bool {
	w.clients.paused.Store(!w.clients.paused.Load())
	return true
}

func (w *network) startOne(s step) bool {
	p := w.find(s, func(p *peer) bool { return !p.runs() })
	if p != nil {
		p.start()
	}
	return p != nil
}

// longAbsence takes a peer away while the chain grows by more than most peers keep.
func (w *network) longAbsence(s step) bool {
	p := w.selected(s)
	variant(s.Arg, p.stop, p.kill, func() { p.disconnectFor(time.Hour) })()
	grown := w.growBy(min(w.setup.MaxLifetime, 24) + 14)
	for range 8 { // peers prune with a delay
		if grown && w.setup.forgets() && !w.isOutOfReach(p) {
			grown = w.growBy(5)
		}
	}

	// Peers serve pruned blocks from memory until they restart, so only a restart makes those blocks unavailable.
	//
	// Nobody restarts if the chain has stalled. The absent peer may then have the only copy of the newest blocks, and could prune them
	// before the restarted peers have reconnected.
	if grown && w.setup.forgets() && variant(s.Arg/3, true, true, false) {
		w.restartOthers(p)
	}
	p.disconnectFor(0)
	p.start()
	return grown
}

// restartOthers restarts all running peers but one, one after the other, as an upgrade does.
func (w *network) restartOthers(p *peer) {
	for _, other := range w.peers() {
		if other != p && other.runs() {
			other.stop()
			other.start()
			w.pass(time.Second)
		}
	}
}

// isOutOfReach reports whether the other running peers have deleted more of a peer's next blocks than it keeps.
func (w *network) isOutOfReach(p *peer) bool {
	return !slices.ContainsFunc(w.peers(), func(other *peer) bool {
		return other != p && other.runs() && other.ledger().Base() <= p.height()+p.keep.Blocks
	})
}

// powerFailure kills all running peers at once, and starts them again.
func (w *network) powerFailure(step) bool {
	running := slices.DeleteFunc(w.peers(), func(p *peer) bool { return !p.runs() })
	w.killAll()
	for _, p := range running {
		p.start()
	}
	return true
}

func (w *network) disconnect(s step) bool {
	w.selected(s).disconnectFor(variant(s.Arg, time.Second, 4*time.Second, 20*time.Second))
	return true
}

// newcomer starts a new peer, and asks the administrators to admit it.
func (w *network) newcomer(s step) bool {
	if len(w.peers()) == max(maxPeers, w.setup.Peers+1) {
		return false
	}
	p := w.addPeer(variant(s.Arg, w.setup.Keeps...))
	p.start()
	if r := w.anchor().rules(); !r.Admits(p.key.Public()) {
		w.change(r, admit(r, p))
	}
	return true
}

func (w *network) setKeep(s step) bool {
	p := w.selected(s)
	p.keep = w.parseKeep(variant(s.Arg, w.setup.Keeps...))
	if p.runs() {
		p.home.noteKeep(p.keep)
		p.node().SetKeep(p.keep)
	}
	return true
}

func (w *network) prune(s step) bool {
	p, keep := w.selected(s), ledger.Keep{Blocks: variant[uint64](s.Arg, 5, 12)}
	if !p.runs() {
		return false
	}
	p.home.noteKeep(keep)
	if err := p.node().PruneNow(keep); err != nil {
		w.fail("pruning fails", "%v: %v", p, err)
	}
	return true
}
