package life

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
)

// administrators are the keys that can become administrators. The first one is the administrator of the genesis.
var administrators = []sig.Key{sig.NewKey([32]byte{8, 0}), sig.NewKey([32]byte{8, 1}), sig.NewKey([32]byte{8, 2})}

// changing returns an action that proposes a change of the current rules.
func changing(propose func(*network, *chain.Rules, step) []chain.Step) func(*network, step) bool {
	return func(w *network, s step) bool {
		r := w.anchor().rules()
		return w.change(r, propose(w, r, s))
	}
}

// change does what peer chain propose does: it refuses invalid changes, waits for new orderers, and submits the change. It waits only
// briefly for the block, so that a change may be committed during later steps.
func (w *network) change(r *chain.Rules, steps []chain.Step) bool {
	next, err := r.Preview(&chain.Change{Rules: r.Number, Steps: steps})
	if err != nil || !w.awaitNewOrderers(r, next) {
		return false
	}
	w.testConnections(r, next)
	verdicts, err := w.anchor().node().Submit(w.t.Context(), []*block.Tx{signedChange(r, steps)})
	w.logf("the change %v: %v, %v", steps, verdicts, err)
	return w.waitFor(3*time.Second, func() bool { return w.anchor().rules().Number > r.Number })
}

// signers returns as many administrators as must sign, in the order of the rules.
func signers(r *chain.Rules) (keys []sig.Key) {
	for _, public := range r.Administrators[:r.AdministratorThreshold] {
		keys = append(keys, administrators[slices.IndexFunc(administrators, func(k sig.Key) bool { return k.Public() == public })])
	}
	return keys
}

func signedChange(r *chain.Rules, steps []chain.Step) *block.Tx {
	c := chain.SignedChange{Change: chain.Change{Rules: r.Number, Steps: steps}}
	for _, key := range signers(r) {
		c.Sign(key, r.Network)
	}
	return c.Tx(administrators[0], r.Network)
}

// awaitNewOrderers reports whether the peers that a change makes orderers are members that have caught up. If too few orderers stay,
// it also gives the new ones time to ask other peers about their keys.
func (w *network) awaitNewOrderers(r, next *chain.Rules) bool {
	added := slices.DeleteFunc(w.peers(), func(p *peer) bool { return r.IsOrderer(p.key.Public()) || !next.IsOrderer(p.key.Public()) })
	height := w.anchor().height()
	areUp := func() bool {
		return !slices.ContainsFunc(added, func(p *peer) bool {
			return !p.isReachable() || p.height() < height || !slices.Contains(w.anchor().node().Neighbours(), p.node().ID())
		})
	}
	if !w.waitFor(3*time.Second, areUp) {
		return false
	}
	if len(next.Orderers)-len(added) < next.Threshold && next.Threshold > 1 {
		for _, p := range added {
			w.pass(firstQuorum - time.Since(p.reachableSince()))
		}
	}
	for _, p := range added {
		if !p.isKnown {
			p.joinedEarly.Store(true)
		}
	}
	return true
}

func setLifetime(w *network, _ *chain.Rules, s step) []chain.Step {
	most := w.setup.MaxLifetime
	return []chain.Step{{Action: chain.SetMaxLifetime, Value: variant(s.Arg, 10, (10+most)/2, most)}}
}

func setSizes(_ *network, _ *chain.Rules, s step) []chain.Step {
	tx := variant[uint64](s.Arg, 200, 400, 64<<10)
	return []chain.Step{{Action: chain.SetMaxTxBytes, Value: tx}, {Action: chain.SetMaxBodyBytes, Value: variant(s.Arg/3, tx, 4<<20)}}
}

func setBlockTxs(_ *network, _ *chain.Rules, s step) []chain.Step {
	return []chain.Step{{Action: chain.SetMaxBlockTxs, Value: variant[uint64](s.Arg, 2, 5, 10_000)}}
}

func addOrderers(w *network, r *chain.Rules, s step) []chain.Step {
	return w.changeOrderers(r, s, variant(s.Arg, 1, 2, 3), 0)
}

func removeOrderer(w *network, r *chain.Rules, s step) []chain.Step {
	return w.changeOrderers(r, s, 0, 1)
}

func replaceOrderers(w *network, r *chain.Rules, s step) []chain.Step {
	count := min(variant(s.Arg, 1, 1, 2), len(r.Orderers))
	return w.changeOrderers(r, s, count, count)
}

// changeOrderers adds and removes up to the given numbers of orderers, from the peer of a step on.
func (w *network) changeOrderers(r *chain.Rules, s step, add, remove int) (steps []chain.Step) {
	all, count := w.peers(), len(r.Orderers)
	for i := range all {
		key := variant(w.selected(s).number+i, all...).key.Public()
		switch {
		case r.IsOrderer(key) && remove > 0:
			steps = append(steps, dismiss(r, key)...)
			remove, count = remove-1, count-1
		case !r.IsOrderer(key) && r.Admits(key) && add > 0:
			steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: key})
			add, count = add-1, count+1
		}
	}
	if len(steps) == 0 {
		return nil
	}
	return withThreshold(r, steps, count)
}

// withThreshold completes a change that results in a number of orderers. With BFT their threshold follows by itself.
func withThreshold(r *chain.Rules, steps []chain.Step, count int) []chain.Step {
	if r.BFT {
		return steps
	}
	return append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: uint64(block.DefaultThreshold(count))})
}

// dismiss returns the steps that make an orderer a plain member.
func dismiss(r *chain.Rules, key block.PublicKey) []chain.Step {
	steps := []chain.Step{{Action: chain.RemoveOrderer, Key: key}}
	if !slices.Contains(r.Members, key) {
		steps = append(steps, chain.Step{Action: chain.AddMember, Key: key})
	}
	return steps
}

func setOrdererThreshold(_ *network, r *chain.Rules, s step) []chain.Step {
	count := len(r.Orderers)
	return []chain.Step{{Action: chain.SetOrdererThreshold, Value: uint64(variant(s.Arg, count/2+1, count))}}
}

func changeAdministrators(_ *network, r *chain.Rules, s step) []chain.Step {
	change, count := chain.Step{Action: chain.AddAdministrator, Key: variant(s.Arg, administrators...).Public()}, len(r.Administrators)+1
	if slices.Contains(r.Administrators, change.Key) {
		change.Action, count = chain.RemoveAdministrator, count-2
	}
	return []chain.Step{change, {Action: chain.SetAdministratorThreshold, Value: uint64(count/2 + 1)}}
}

// setAdmission opens a permissioned network, or restricts an open one to its peers.
func setAdmission(w *network, r *chain.Rules, _ step) []chain.Step {
	if r.Permissioned {
		return []chain.Step{{Action: chain.SetAdmission, Value: chain.AdmitAll}}
	}
	steps := []chain.Step{{Action: chain.SetAdmission, Value: chain.AdmitMembers}}
	for _, p := range w.peers() {
		if key := p.key.Public(); !r.Names(key) {
			steps = append(steps, chain.Step{Action: chain.AddMember, Key: key})
		}
	}
	return steps
}

// toggleMember lets a peer in that is not admitted. If all are admitted, it removes or excludes one.
func toggleMember(w *network, r *chain.Rules, s step) []chain.Step {
	if p := w.find(s, func(p *peer) bool { return !r.Admits(p.key.Public()) }); p != nil {
		return admit(r, p)
	}
	p := w.find(s, func(p *peer) bool { return p != w.anchor() && !r.IsOrderer(p.key.Public()) })
	if p == nil {
		return nil
	}
	if r.Permissioned {
		return []chain.Step{{Action: variant(s.Arg, chain.RemoveMember, chain.Exclude), Key: p.key.Public()}}
	}
	return []chain.Step{{Action: chain.Exclude, Key: p.key.Public()}}
}

func admit(r *chain.Rules, p *peer) []chain.Step {
	if slices.Contains(r.Excluded, p.key.Public()) {
		return []chain.Step{{Action: chain.Readmit, Key: p.key.Public()}}
	}
	return []chain.Step{{Action: chain.AddMember, Key: p.key.Public()}}
}
