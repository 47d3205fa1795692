package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
)

// checkDestroyed returns an error if orderers that do not answer could still seal blocks, and are not declared destroyed.
func (r *recovery) checkDestroyed(rules *chain.Rules, answering map[block.PublicKey]reachedNode) error {
	if !rules.CanSeal(len(answering)) {
		return nil
	}
	undeclared := slices.DeleteFunc(r.silent(rules, answering), func(key block.PublicKey) bool { return slices.Contains(r.destroyed, key) })
	if len(undeclared) == 0 {
		return nil
	}
	return cli.Refused(fmt.Errorf("none of the addresses in --api is that of these orderers, and they could go on ordering blocks without the others: %s. If they run, add the addresses of their APIs. If they are only off or cut off, bring them back. If they can never return, declare that with --destroyed %s: blocks that only they have are lost", idTexts(undeclared), strings.Join(peerIDs(undeclared), ",")))
}

// silent returns the orderers that are to be replaced because they do not answer.
func (r *recovery) silent(rules *chain.Rules, answering map[block.PublicKey]reachedNode) (keys []block.PublicKey) {
	for _, key := range rules.Orderers {
		if _, answers := answering[key]; !answers && !slices.Contains(r.removed, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// check returns an error if an administrator should not sign the state of a recovery, which comes from another one.
func (r *recovery) check(rules *chain.Rules) error {
	next, err := rules.Preview(&r.change.Change)
	if err != nil {
		return cli.Refused(err)
	}
	for i, b := range r.blocks {
		isRecovery := r.isClosing(b.Block)
		if i > 0 && b.CheckParent(r.blocks[i-1].Tip()) != nil || isRecovery && i < len(r.blocks)-1 {
			return cli.Refused(errors.New("the file is damaged: its blocks do not follow each other"))
		}
		if isRecovery {
			continue
		}
		if _, err := rules.Check(b.Block, chain.Verified{}); err != nil {
			return cli.Refused(fmt.Errorf("the file has a block that is neither by an orderer nor has the file's change: %w", err))
		}
	}
	if len(next.Orderers) == 0 {
		return cli.Refused(errors.New("no orderer would be left"))
	}
	return nil
}

// advance adds an administrator's signature, and does everything that is possible with the signatures so far.
func (c *chainRecovery) advance(ctx context.Context, r *recovery, nodes reachedNodes, rules *chain.Rules, key sig.Key) error {
	if len(r.blocks) == 0 {
		r.change.Sign(key, rules.Network)
		r.freeze.Sign(key, rules.Network)
		if err := r.save(c.file); err != nil {
			return err
		}
		if len(r.freeze.Signatures) < rules.AdministratorThreshold {
			return nil
		}
		ignored, err := parseIDs("ignore", c.ignored)
		if err != nil {
			return err
		}
		if err := r.makeBlocks(ctx, nodes, rules, key, ignored); err != nil {
			return err
		}
		if err := r.save(c.file); err != nil { // before the seal, so that the same blocks are sealed after an interruption
			return err
		}
	}
	if err := r.seal(key, c.keyPath); err != nil {
		return err
	}
	return r.save(c.file)
}

// makeBlocks stops the remaining orderers, and makes the closing block on top of the furthest log.
func (r *recovery) makeBlocks(ctx context.Context, nodes reachedNodes, rules *chain.Rules, key sig.Key, ignored []block.PublicKey) error {
	if _, err := rules.Amend(&r.change.SignedChange); err != nil {
		return cli.Refused(err)
	}
	answering := nodes.orderers(rules, r.lost())
	// All of this comes before any orderer stops, since only a recovery ends that.
	if err := nodes.awaitSilence(ctx, r.silent(rules, answering)); err != nil {
		return err
	}
	if err := r.checkDestroyed(rules, answering); err != nil {
		return err
	}
	if err := nodes.settle(ctx, r.destroyed, ignored); err != nil {
		return err
	}
	logs, err := r.stopOrderers(ctx, answering)
	if err != nil {
		return err
	}
	if err := nodes.settle(ctx, r.destroyed, ignored); err != nil { // with the blocks that were sealed meanwhile
		return err
	}
	best := nodes[0]
	unsealed := furthestLog(logs, best.status.Height)
	parent := best.status.TipId
	for _, b := range unsealed {
		if b.Parent.String() != parent {
			return cli.Refused(fmt.Errorf("block %s in an orderer's log does not follow block %s, the last one of the node at %s: a member with more blocks may be missing among the given nodes", b.ID().Short(), parent[:8], best.Addr()))
		}
		parent = b.ID().String()
		r.blocks = append(r.blocks, recoveredBlock{b, map[block.PublicKey]block.Signature{}})
	}
	if n := len(unsealed); n > 0 && unsealed[n-1].Closing { // the rules change with this block: the recovery continues with the next set
		return nil
	}
	closing, err := r.draft(ctx, best, unsealed, key)
	if err == nil {
		r.blocks = append(r.blocks, recoveredBlock{closing, map[block.PublicKey]block.Signature{}})
	}
	return err
}

// stopOrderers makes orderers sign nothing more in their set. It returns their logs.
func (r *recovery) stopOrderers(ctx context.Context, orderers map[block.PublicKey]reachedNode) (logs []frozenLog, err error) {
	for key, n := range orderers {
		remedy := fmt.Sprintf("if this orderer is lost too, begin again with another --file and --destroyed %s", genesis.PeerID(key))
		res, err := n.FreezeOrderer(ctx, r.freeze.Bytes())
		if err != nil {
			return nil, fmt.Errorf("%w; %s", err, remedy)
		}
		f, err := chain.DecodeFrozen(res.Frozen)
		if err != nil || f.Orderer != key || f.Set != r.set || !f.Verify(r.change.network) {
			return nil, errors.Join(fmt.Errorf("the node at %s has not signed that it orders nothing more; %s", n.Addr(), remedy), err)
		}
		var unsealed []*block.Block
		for _, raw := range res.Blocks {
			b, err := block.Decode(raw)
			if err != nil {
				return nil, fmt.Errorf("the log of the orderer at %s: %w", n.Addr(), err)
			}
			unsealed = append(unsealed, b)
		}
		if last := len(unsealed) - 1; last >= 0 && unsealed[last].ID() != f.LastID {
			return nil, fmt.Errorf("the orderer at %s has not sent the last block in its log", n.Addr())
		}
		logs = append(logs, frozenLog{f, unsealed})
	}
	return logs, nil
}

// frozenLog is the answer of a stopped orderer, with the unsealed blocks in its log.
type frozenLog struct {
	*chain.Frozen
	blocks []*block.Block
}

// furthestLog returns the blocks above a height with which the chain continues. Any block that a stopped orderer has signed may have a
// seal. So it chooses the log that has the last signed block of the most orderers. Heights and terms only break ties: they are
// claims, and a faulty orderer can raise the terms of others.
func furthestLog(logs []frozenLog, height uint64) (unsealed []*block.Block) {
	var furthest *chain.Frozen
	most := 0
	for _, l := range logs {
		blocks := slices.DeleteFunc(slices.Clone(l.blocks), func(b *block.Block) bool { return b.Height <= height })
		signers := 0
		for _, signer := range logs {
			if slices.ContainsFunc(blocks, func(b *block.Block) bool { return b.ID() == signer.SignedID }) {
				signers++
			}
		}
		if furthest == nil || signers > most || signers == most && furthest.IsBehind(l.Frozen) {
			furthest, most, unsealed = l.Frozen, signers, blocks
		}
	}
	return unsealed
}

// draft makes the closing block.
func (r *recovery) draft(ctx context.Context, best reachedNode, unsealed []*block.Block, key sig.Key) (*block.Block, error) {
	tx := r.change.Tx(key, r.change.network)
	req := &apipb.DraftRecoveryRequest{Parent: best.status.TipId, Tx: tx.Bytes(), Producer: genesis.PeerID(key.Public())}
	for _, b := range unsealed {
		req.Blocks = append(req.Blocks, b.Bytes())
	}
	raw, err := best.DraftRecovery(ctx, req)
	if err != nil {
		return nil, err
	}
	h, err := block.DecodeHeader(raw)
	if err != nil {
		return nil, err
	}
	if h.Genesis != r.change.network || h.Producer != key.Public() || !h.Closing || h.TxRoot != block.TxRoot([]block.ID{tx.ID()}) {
		return nil, fmt.Errorf("the node at %s has drafted another block than requested", best.Addr())
	}
	return block.New(key.SignHeader(h), []*block.Tx{tx}), nil
}

// submit submits the blocks to all nodes, if enough administrators have sealed them. It returns the height of the last block, or 0. The
// nodes that are behind, and those that were not asked, fetch the blocks from the others.
func (c *chainRecovery) submit(ctx context.Context, r *recovery, nodes reachedNodes, rules *chain.Rules) (uint64, error) {
	if signed, _ := r.signers(rules); len(signed) < rules.AdministratorThreshold {
		return 0, nil
	}
	raw, err := r.sealed(rules)
	if err != nil {
		return 0, err
	}
	isSubmitted := false
	var errs []error
	for _, n := range nodes {
		err := n.SubmitRecovery(ctx, raw)
		isSubmitted = isSubmitted || err == nil
		errs = append(errs, err)
	}
	if !isSubmitted {
		return 0, errors.Join(errs...)
	}
	return r.last().Height, nil
}
