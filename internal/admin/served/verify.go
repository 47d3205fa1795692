package served

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/archive"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/errkind"
)

// Verify verifies the blocks that a node serves, up to the height in its status. First are the rules for the network's first block. The error
// matches errkind.ErrInvalid if the chain has a fault.
func Verify(ctx context.Context, client *api.Client, s *apipb.GetStatusResponse, first *chain.Rules, progress func(height, tip uint64)) (archive.Verified, error) {
	ctx, cancel := context.WithCancel(ctx) // ends the lookups after a fault
	defer cancel()

	v := verifier{client: client, progress: progress, state: chain.New(first)}
	err := v.run(ctx, s)
	return v.res, err
}

// verifier is the state of Verify.
type verifier struct {
	client   *api.Client
	progress func(height, tip uint64)
	state    *chain.State // after the last verified block
	res      archive.Verified
	lookups  []chan error // the outcomes of the lookups that are under way, oldest first
}

// maxLookups is the number of blocks that are looked up at a time, so that a distant node does not cost a round trip for each.
const maxLookups = 32

func (v *verifier) run(ctx context.Context, s *apipb.GetStatusResponse) error {
	if s.Base > 1 { // the node lacks the blocks below
		if err := v.begin(ctx, min(s.Base, s.Height)); err != nil {
			return err
		}
	}
	v.res.Tip = v.state.Tip
	if v.state.Tip.Height == s.Height {
		return nil
	}
	for served, err := range v.client.Watch(ctx, &apipb.WatchBlocksRequest{From: v.state.Tip.Height + 1, Raw: true}) {
		if err != nil {
			return err
		}
		if err := v.check(ctx, served); err != nil {
			earlierFault := v.awaitLookups(0)
			return cmp.Or(earlierFault, errkind.Invalidf("height %d: %w", v.state.Tip.Height+1, err))
		}
		v.progress(v.state.Tip.Height, s.Height)
		if v.state.Tip.Height == s.Height {
			return v.awaitLookups(0)
		}
		if err := v.awaitLookups(maxLookups - 1); err != nil {
			return err
		}
	}
	return errors.New("the stream of blocks ended")
}

// begin verifies the block at a height by the changes of the rules since the genesis, and continues after it.
func (v *verifier) begin(ctx context.Context, height uint64) error {
	s, err := v.client.Snapshot(ctx, height)
	if err != nil {
		return err
	}
	state, err := v.state.Join(s)
	if err != nil {
		return errkind.Invalidf("height %d: %w", height, err)
	}
	v.state = state
	return nil
}

// check verifies the next block, and adds it to the state and to the result.
func (v *verifier) check(ctx context.Context, served *apipb.Block) error {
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
	// Apply looks up each transaction in earlier blocks. The verifier has no index of transactions, so it reports
	// none, and duplicate transactions are not detected.
	findNone := func(block.ID) (uint64, error) { return 0, nil }
	next, err := v.state.Apply(checked, findNone)
	if err != nil {
		return err
	}

	outcome := make(chan error, 1)
	go func() { outcome <- lookUp(ctx, v.client, next.Tip) }()
	v.lookups = append(v.lookups, outcome)

	v.state = next
	v.res.Tip = next.Tip
	v.res.Blocks++
	v.res.Txs += uint64(len(b.Txs))
	v.res.Bytes += uint64(len(raw))
	return nil
}

// awaitLookups waits until at most a number of lookups are left, and returns the first error.
func (v *verifier) awaitLookups(left int) error {
	for ; len(v.lookups) > left; v.lookups = v.lookups[1:] {
		if err := <-v.lookups[0]; err != nil {
			return err
		}
	}
	return nil
}

// lookUp checks that a node finds a block by its ID.
func lookUp(ctx context.Context, client *api.Client, b block.Tip) error {
	found, err := client.Block(ctx, &apipb.GetBlockRequest{Id: b.ID.String(), Txs: api.TxsNone})
	if err != nil {
		return errkind.Invalidf("height %d: looking the block up by its ID: %w", b.Height, err)
	}
	if found.Header.GetHeight() != b.Height {
		return errkind.Invalidf("height %d: the node finds the block's ID at height %d", b.Height, found.Header.GetHeight())
	}
	return nil
}
