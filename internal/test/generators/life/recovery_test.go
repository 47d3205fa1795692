package life

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/admin/recovery"
)

// recoverOrderers kills more orderers than may be down, and replaces them as peer chain recover does. They remain members, and later
// steps may start them again. Those that could order blocks by themselves are destroyed, and keep only their keys.
func (w *network) recoverOrderers(s step) bool {
	w.settle()
	w.pass(time.Second) // under load, so that blocks are under way
	r := w.anchor().rules()
	lost := slices.DeleteFunc(w.peers()[1:], func(p *peer) bool { return !r.IsOrderer(p.key.Public()) })
	count := len(r.Orderers) - r.Threshold + 1
	if len(lost) < count {
		return false
	}
	lost = lost[:count]
	steps := w.replacements(r, lost, variant(s.Arg, count, count, 0))
	if _, err := r.Preview(&chain.Change{Rules: r.Number, Steps: steps}); err != nil {
		return false
	}
	for _, p := range lost {
		p.kill()
	}
	w.pass(5 * time.Second)
	if w.anchor().rules() != r {
		return false
	}
	if count >= r.Threshold {
		if slices.ContainsFunc(w.peers(), func(p *peer) bool { return p.height() > w.anchor().height() }) {
			return false // the recovery would leave out blocks that clients have seen
		}
		for _, p := range lost {
			p.replaceHome(nil)
		}
	}
	w.sealRecovery(r, w.freezeOrderers(r), signedChange(r, steps))
	return true
}

// replacements returns the change that removes lost orderers, and adds up to a number of others.
func (w *network) replacements(r *chain.Rules, lost []*peer, add int) (steps []chain.Step) {
	count := len(r.Orderers) - len(lost)
	for _, p := range lost {
		steps = append(steps, dismiss(r, p.key.Public())...)
	}
	for _, p := range w.admitted() {
		if key := p.key.Public(); add > 0 && !r.IsOrderer(key) {
			steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: key})
			add, count = add-1, count+1
		}
	}
	return withThreshold(r, steps, count)
}

// freezeOrderers stops the running orderers, and returns the unsealed blocks with which the chain continues.
func (w *network) freezeOrderers(r *chain.Rules) []*block.Block {
	request, l := &chain.FreezeRequest{Set: r.Network}, w.anchor().ledger()
	if closing := l.State().ChangedAt(); len(closing) > 0 {
		h, err := l.Header(closing[len(closing)-1])
		w.must(err)
		request.Set = h.Header.ID()
	}
	for _, key := range signers(r) {
		request.Sign(key, r.Network)
	}
	var logs []recovery.Log
	for _, p := range w.peers() {
		if !p.runs() || !r.IsOrderer(p.key.Public()) {
			continue
		}
		frozen, blocks, certificate, err := p.node().FreezeWithCertificate(w.t.Context(), request)
		if err != nil {
			w.fail("an orderer refuses to freeze: "+withoutDetails(err.Error()), "%v: %v", p, err)
		}
		logs = append(logs, recovery.Log{Frozen: frozen, Blocks: blocks, Certificate: certificate})
	}
	w.pass(2 * time.Second) // for the blocks that were sealed meanwhile
	unsealed, err := recovery.Choose(r, w.anchor().ledger().Tip(), time.Now(), logs)
	if err != nil {
		w.fail("no log can be chosen", "%v", err)
	}
	return unsealed
}

// sealRecovery has the administrators seal blocks, and a closing block above them. The anchor gets them, and passes them on.
func (w *network) sealRecovery(r *chain.Rules, blocks []*block.Block, change *block.Tx) {
	n, producer := w.anchor().node(), signers(r)[0]
	h, err := n.DraftRecovery(time.Now(), blocks, change, producer.Public())
	if err != nil {
		w.fail("a recovery cannot be drafted", "%v", err)
	}
	var sealed []chain.Sealed
	for _, b := range append(blocks, block.New(producer.SignHeader(h), []*block.Tx{change})) {
		id, seal := b.ID(), &block.Seal{Kind: block.SealByAdministrators}
		for i, key := range signers(r) {
			seal.Signers |= 1 << i
			seal.Signatures = append(seal.Signatures, key.Sign(block.DomainAdministratorSeal, r.Network, id[:]))
		}
		sealed = append(sealed, chain.Sealed{Block: b, Seal: seal})
	}
	if err := n.Recover(w.t.Context(), sealed); err != nil {
		w.fail("a recovery is refused", "%v", err)
	}
}
