package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
)

// advance signs the request to the orderers. With enough signatures it makes the blocks, and seals them.
func (c *coordinator) advance(ctx context.Context) error {
	r := c.state
	if !r.HasBlocks() {
		for _, key := range c.Keys {
			if err := r.Change.SignBy(key); err != nil {
				return err
			}
			if err := key.AddSignature(&r.freeze.Signatures, block.DomainFreeze, c.current.Network, r.freeze.Set[:]); err != nil {
				return err
			}
		}
		if err := r.save(c.File); err != nil {
			return err
		}
		if len(r.freeze.Signatures) < c.current.AdministratorThreshold {
			return nil
		}
		blocks, err := c.makeBlocks(ctx)
		if err != nil {
			return err
		}
		for _, b := range blocks {
			r.blocks = append(r.blocks, recoveredBlock{b, map[block.PublicKey]block.Signature{}})
		}
		if err := r.save(c.File); err != nil { // before the seal, so that the same blocks are sealed after an interruption
			return err
		}
	}
	for _, key := range c.Keys {
		if err := r.seal(key); err != nil {
			return err
		}
	}
	return r.save(c.File)
}

// makeBlocks freezes the remaining orderers. It returns the unsealed blocks that survive, and the closing block on top of them.
func (c *coordinator) makeBlocks(ctx context.Context) ([]*block.Block, error) {
	r, rules := c.state, c.current.Rules
	if _, err := rules.Amend(&r.Change.SignedChange); err != nil {
		return nil, errkind.Refusedf("%w", err)
	}
	answering := c.branch.orderers(rules, r.lost())
	// These checks come before any orderer is frozen, since only a recovery ends that.
	for _, m := range c.branch {
		if answering[m.key] != m && !slices.Contains(c.informants, m) {
			continue
		}
		if err := m.checkScope(ctx); err != nil {
			return nil, err
		}
	}
	if err := c.checkLost(ctx, answering); err != nil {
		return nil, err
	}
	if err := c.informants.settle(ctx, r.Destroyed, c.Ignored); err != nil {
		return nil, err
	}
	if c.isResumed {
		if err := r.Change.AwaitOrderers(ctx, c.censusView(), c.current, c.Progress); err != nil {
			return nil, fmt.Errorf("%w; if one of the next orderers is lost too, begin again with another --file", err)
		}
	}
	logs, err := c.freezeTogether(ctx, answering)
	if err != nil {
		return nil, err
	}
	if err := c.informants.settle(ctx, r.Destroyed, c.Ignored); err != nil { // with the blocks that were sealed meanwhile
		return nil, err
	}
	tip, err := c.provenTip(ctx)
	if err != nil {
		return nil, err
	}
	unsealed, err := c.continuation(ctx, tip, logs)
	if err != nil {
		return nil, err
	}
	blocks, err := c.close(ctx, tip, unsealed)
	if err != nil && len(unsealed) > 0 && !lacksScope(err) {
		var senders []block.PublicKey
		for _, l := range logs {
			if hasBlock(l.Blocks, unsealed[len(unsealed)-1].ID()) {
				senders = append(senders, l.Orderer)
			}
		}
		if len(senders) == 0 {
			for _, m := range c.removed {
				senders = append(senders, m.key)
			}
		}
		err = fmt.Errorf("%w. If the fault is in an unsealed block of an orderer, %s", err, ignoreAdvice(senders))
	}
	return blocks, err
}

// continuation returns the blocks that survive above the tip of the informants.
func (c *coordinator) continuation(ctx context.Context, tip block.Tip, logs []Log) ([]*block.Block, error) {
	sealed := c.sealedAtRemoved(ctx, tip)
	if last := len(sealed) - 1; last >= 0 {
		if tip = sealed[last].Tip(); sealed[last].Closing {
			return sealed, nil
		}
	}
	unsealed, err := Choose(c.current.Rules, tip, time.Now(), logs)
	return append(sealed, unsealed...), err
}

// provenTip returns the highest block of the informants. It returns an error unless that block is final, and on the chain of all of them.
func (c *coordinator) provenTip(ctx context.Context) (tip block.Tip, err error) {
	best := c.informants[0]
	for _, m := range c.informants.at(best.tip) {
		if tip, err = m.proveTip(ctx, c.current.Rules, c.set); err == nil && tip.Height == best.status.Height {
			return tip, c.informants.checkOneChain(ctx)
		}
	}
	return tip, errkind.Refusedf("the node at %s reports height %d, and does not prove it (%w): repeat this command, or %s", best.Addr(), best.status.Height, cmp.Or(err, errors.New("the block has another height")), ignoreOneOf(best))
}

// maxFreezes is how often freezeTogether asks. A correct orderer's answer changes only while the last sealed blocks reach it.
const maxFreezes = 5

// freezeTogether repeats freeze until no answer changes, which shows that all orderers were frozen at the same time. An orderer that loses
// its state after it has answered can return and sign again, as long as the others are not frozen yet.
func (c *coordinator) freezeTogether(ctx context.Context, orderers map[block.PublicKey]*member) ([]Log, error) {
	logs, err := c.freeze(ctx, orderers)
	for round := 2; err == nil; round++ {
		before := logs
		if logs, err = c.freeze(ctx, orderers); err != nil {
			break
		}
		changed := slices.IndexFunc(logs, func(l Log) bool {
			return !slices.ContainsFunc(before, func(b Log) bool { return *b.Frozen == *l.Frozen })
		})
		if changed < 0 {
			return logs, nil
		}
		if m := orderers[logs[changed].Orderer]; round == maxFreezes {
			err = errkind.Refusedf("the orderer at %s keeps changing its answer: repeat this command, or %s", m.Addr(), ignoreOneOf(m))
		}
	}
	return nil, err
}

// freeze makes orderers sign nothing more in their set. It returns the logs of those that are not ignored.
func (c *coordinator) freeze(ctx context.Context, orderers map[block.PublicKey]*member) (logs []Log, err error) {
	for _, key := range c.current.Orderers {
		m := orderers[key]
		if m == nil {
			continue
		}
		remedy := fmt.Sprintf("if this orderer is lost too, stop it, and begin again with another --file and --destroyed %s", genesis.PeerID(key))
		res, err := m.FreezeOrderer(ctx, c.state.freeze.Bytes())
		if err != nil {
			return nil, withRemedy(err, remedy)
		}
		f, err := chain.DecodeFrozen(res.Frozen)
		if err != nil || f.Orderer != key || f.Set != c.set || !f.Verify(c.current.Network) {
			return nil, errors.Join(fmt.Errorf("the node at %s has not signed that it orders nothing more; %s", m.Addr(), remedy), err)
		}
		if slices.Contains(c.Ignored, key) {
			continue
		}
		l := Log{Frozen: f, Certificate: res.Certificate}
		for _, raw := range res.Blocks {
			b, err := block.Decode(raw)
			if err != nil {
				return nil, fmt.Errorf("the log of the orderer at %s: %w; %s", m.Addr(), err, ignoreOneOf(m))
			}
			l.Blocks = append(l.Blocks, b)
		}
		if last := len(l.Blocks) - 1; last >= 0 && l.Blocks[last].ID() != f.LastID {
			return nil, fmt.Errorf("the orderer at %s has not sent the last block in its log; %s", m.Addr(), ignoreOneOf(m))
		}
		logs = append(logs, l)
	}
	return logs, nil
}

// close returns unsealed blocks, followed by the administrators' closing block. If the last of them changes the rules itself, none is
// added: the recovery then has to be repeated for the next set of orderers.
func (c *coordinator) close(ctx context.Context, tip block.Tip, unsealed []*block.Block) ([]*block.Block, error) {
	key := c.Keys[0]
	if n := len(unsealed) - 1; n >= 0 && unsealed[n].Closing {
		h, err := c.draft(ctx, tip, unsealed[:n], unsealed[n].Txs[0], key.Public()) // the members check the blocks against their chains
		if err == nil && h.History != unsealed[n].History {
			err = errkind.Refusedf("block %s has another history than the chain", unsealed[n].ID().Short())
		}
		return unsealed, err
	}
	carrier := key.Key
	if carrier.IsZero() { // any key can carry a change, but the same one makes the same block when the command is repeated
		carrier = sig.NewKey(key.Public())
	}
	tx := c.state.Change.Tx(carrier, c.current.Network)
	h, err := c.draft(ctx, tip, unsealed, tx, key.Public())
	if err != nil {
		return nil, err
	}
	signature, err := key.Sign(block.DomainHeader, h.Genesis, h.Bytes())
	if err != nil {
		return nil, err
	}
	return append(unsealed, block.New(block.SignedHeader{Header: h, Signature: signature}, []*block.Tx{tx})), nil
}

// draft returns the header of a closing block on top of unsealed blocks. Only a member with the chain can check these blocks against it,
// and knows the root of the history. So draft asks all informants at the tip, which must agree, and computes all other fields itself.
func (c *coordinator) draft(ctx context.Context, tip block.Tip, unsealed []*block.Block, tx *block.Tx, producer block.PublicKey) (block.Header, error) {
	req, parent := &apipb.DraftRecoveryRequest{Parent: tip.ID.String(), Tx: tx.Bytes(), Producer: genesis.PeerID(producer)}, tip
	for _, b := range unsealed {
		req.Blocks, parent = append(req.Blocks, b.Bytes()), b.Tip()
	}
	var agreed block.Header
	asked := c.informants.at(tip.ID)
	for i, m := range asked {
		raw, err := m.DraftRecovery(ctx, req)
		var h block.Header
		if err == nil {
			h, err = block.DecodeHeader(raw)
		}
		if err != nil {
			return h, withRemedy(err, "repeat this command, or "+ignoreOneOf(m))
		}
		want := block.Draft(c.current.Network, c.current.Limits, parent, h.TimeNano, producer, []*block.Tx{tx})
		want.Params, want.History = c.current.Number, h.History
		switch late := checkTime(&h, parent, time.Now()); {
		case h != want:
			return h, errkind.Refusedf("the node at %s has drafted another block than requested: %s", m.Addr(), ignoreOneOf(m))
		case late != nil:
			return h, errkind.Refusedf("the node at %s has drafted a block, and %w: set the clocks, or %s", m.Addr(), late, ignoreOneOf(m))
		case i == 0:
			agreed = h
		case h.History != agreed.History:
			return h, errkind.Refusedf("the nodes at %s and %s have drafted blocks with different histories: %s", asked[0].Addr(), m.Addr(), ignoreOneOf(asked[0], m))
		}
	}
	return agreed, nil
}

// submit submits the blocks to all members, if enough administrators have sealed them. It returns the height of the last block, or 0.
// Members that are behind, and those that were not asked, fetch the blocks from the others.
func (c *coordinator) submit(ctx context.Context) (uint64, error) {
	r := c.state
	if !r.isSealed(c.current.Rules) {
		return 0, nil
	}
	raw, err := r.sealed(c.current.Rules)
	if err != nil {
		return 0, err
	}
	accepted := false
	var errs, refusals []error
	for _, m := range c.all {
		err := m.SubmitRecovery(ctx, raw)
		isInformant := slices.Contains(c.informants, m)
		accepted, errs = accepted || err == nil && isInformant, append(errs, err)
		if err != nil && isInformant && r.follows(m.tip) { // it has no reason to refuse valid blocks
			refusals = append(refusals, withRemedy(err, "repeat this command, or "+ignoreOneOf(m)))
		}
	}
	if !accepted {
		return 0, errors.Join(errs...)
	}
	if len(refusals) > 0 {
		return 0, errors.Join(refusals...)
	}
	return r.last().Height, nil
}
