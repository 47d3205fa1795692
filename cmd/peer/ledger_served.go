package main

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/change"
)

// servedVerifier verifies the chain that a running node serves.
type servedVerifier struct {
	client   *api.Client
	progress func(height, tip uint64)
	res      verifyResult

	state *chain.State // the chain's state after the last verified block
}

// servedFault is the first fault in the chain that a node serves.
type servedFault struct {
	height uint64
	error
}

func (f servedFault) Error() string { return fmt.Sprintf("height %d: %v", f.height, f.error) }
func (f servedFault) Unwrap() error { return f.error }

// firstRules returns the rules for a network's first block, as a node reports them.
func firstRules(ctx context.Context, client *api.Client, s *apipb.GetStatusResponse) (*chain.Rules, error) {
	got, err := client.Rules(ctx, 1, 0)
	if connect.CodeOf(err) == connect.CodeUnimplemented { // an earlier release, whose networks have rules that never change
		return change.ParseRules(s.GenesisId, &apipb.Rules{Orderers: []string{s.Orderer}, OrdererThreshold: 1, Limits: s.Limits})
	}
	if err != nil {
		return nil, err
	}
	return change.ParseRules(s.GenesisId, got.Rules)
}

// run verifies the blocks up to the height that the node reports at the start.
func (v *servedVerifier) run(ctx context.Context) error {
	s, err := v.client.Status(ctx)
	if err != nil {
		return err
	}
	rules, err := firstRules(ctx, v.client, s)
	if err != nil {
		return err
	}
	v.state = chain.New(rules)
	if s.Base > 1 { // the node lacks the blocks below
		if err := v.begin(ctx, min(s.Base, s.Height)); err != nil {
			return err
		}
	}
	v.res.Height, v.res.TipID = v.state.Tip.Height, v.state.Tip.ID.String()
	if v.state.Tip.Height == s.Height {
		return nil
	}
	for served, err := range v.client.Watch(ctx, &apipb.WatchBlocksRequest{From: v.state.Tip.Height + 1, Raw: true}) {
		if err != nil {
			return err
		}
		if err := v.check(ctx, served); err != nil {
			return servedFault{v.state.Tip.Height + 1, err}
		}
		v.progress(v.state.Tip.Height, s.Height)
		if v.state.Tip.Height == s.Height {
			return nil
		}
	}
	return errors.New("the stream of blocks ended")
}

// begin verifies the block at a height by the changes of the rules since the genesis, and continues after it.
func (v *servedVerifier) begin(ctx context.Context, height uint64) error {
	s, err := v.client.Snapshot(ctx, height)
	if err != nil {
		return err
	}
	state, err := v.state.Join(s)
	if err != nil {
		return servedFault{height, err}
	}
	v.state = state
	return nil
}

// check verifies the next block, and adds it to the state and to the result.
func (v *servedVerifier) check(ctx context.Context, served *apipb.Block) error {
	raw := served.Body.GetRaw()
	b, err := block.Decode(raw)
	if err != nil {
		return err
	}
	if got := served.Header.GetId(); got != b.ID().String() {
		return fmt.Errorf("the node reports the ID %s, but the block's ID is %s", got, b.ID())
	}
	var seal *block.Seal
	if raw := served.Body.GetSeal(); len(raw) > 0 {
		if seal, err = block.DecodeSeal(raw); err != nil {
			return err
		}
	}
	checked, err := v.state.Rules().CheckSealed(b, seal, chain.Verified{})
	if err != nil {
		return err
	}
	// Apply looks up each transaction in earlier blocks. This command has no index of transactions, so it reports
	// none, and duplicate transactions are not detected.
	findNone := func(block.ID) (uint64, error) { return 0, nil }
	next, err := v.state.Apply(checked, findNone)
	if err != nil {
		return err
	}
	found, err := v.client.Block(ctx, &apipb.GetBlockRequest{Id: b.ID().String(), Txs: api.TxsNone})
	if err != nil {
		return fmt.Errorf("looking the block up by its ID: %w", err)
	}
	if found.Header.GetHeight() != b.Height {
		return fmt.Errorf("the node finds the block's ID at height %d", found.Header.GetHeight())
	}
	v.state = next
	v.res.Height, v.res.TipID = next.Tip.Height, next.Tip.ID.String()
	v.res.Blocks++
	v.res.Txs += uint64(len(b.Txs))
	v.res.Bytes += uint64(len(raw))
	return nil
}
