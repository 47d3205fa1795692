package served

import (
	"context"
	"errors"
	"fmt"
	"time"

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

	v := verifier{client: client, progress: progress, state: chain.New(first), width: maxLookups}
	err := v.run(ctx, s)
	return v.res, err
}

// verifier is the state of Verify.
type verifier struct {
	client   *api.Client
	progress func(height, tip uint64)
	state    *chain.State // after the last verified block
	res      archive.Verified
	lookups  []*lookup // those that are under way, oldest first
	width    int       // how many of them there may be
}

// lookup is a request for a block by its ID.
type lookup struct {
	block block.Tip
	done  chan struct{}
	err   error // set before done is closed
}

// maxLookups is the number of blocks that are looked up at a time, so that a distant node does not cost a round trip for each.
const maxLookups = 32

// limitPause is how long a proxy that limits the rate of requests gets to forget a burst of lookups.
const limitPause = time.Second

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
			if earlier := v.awaitLookups(ctx, 0); isFault(earlier) {
				return earlier
			}
			return errkind.Invalidf("height %d: %w", v.state.Tip.Height+1, err)
		}
		v.progress(v.state.Tip.Height, s.Height)
		if v.state.Tip.Height == s.Height {
			return v.awaitLookups(ctx, 0)
		}
		if err := v.awaitLookups(ctx, v.width-1); err != nil {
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

	l := &lookup{block: next.Tip, done: make(chan struct{})}
	v.lookups = append(v.lookups, l)
	go func() {
		defer close(l.done)
		l.err = lookUp(ctx, v.client, l.block)
	}()

	v.state = next
	v.res.Tip = next.Tip
	v.res.Blocks++
	v.res.Txs += uint64(len(b.Txs))
	v.res.Bytes += uint64(len(raw))
	return nil
}

// awaitLookups waits until at most a number of lookups are left, and returns the first error.
func (v *verifier) awaitLookups(ctx context.Context, left int) error {
	for ; len(v.lookups) > left; v.lookups = v.lookups[1:] {
		oldest := v.lookups[0]
		<-oldest.done

		err := oldest.err
		if isInconclusive(err) {
			err = v.repeatAlone(ctx, oldest.block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// repeatAlone looks a block up again when the other lookups have ended, since a proxy may limit their number or their rate. Later blocks
// are looked up one at a time.
func (v *verifier) repeatAlone(ctx context.Context, b block.Tip) error {
	v.width = 1
	for _, other := range v.lookups {
		<-other.done
	}

	err := lookUp(ctx, v.client, b)
	if !isInconclusive(err) {
		return err
	}

	select {
	case <-ctx.Done():
		return err
	case <-time.After(limitPause):
		return lookUp(ctx, v.client, b)
	}
}

func isFault(err error) bool { return errors.Is(err, errkind.ErrInvalid) }

// isInconclusive reports whether a lookup has failed without saying anything about the chain.
func isInconclusive(err error) bool { return err != nil && !isFault(err) }

// lookUp checks that a node finds a block by its ID. Only a block that is missing or at another height is a fault.
func lookUp(ctx context.Context, client *api.Client, b block.Tip) error {
	found, err := client.Block(ctx, &apipb.GetBlockRequest{Id: b.ID.String(), Txs: api.TxsNone})
	if api.NotFound(err) {
		return errkind.Invalidf("height %d: looking the block up by its ID: %w", b.Height, err)
	}
	if err != nil {
		return fmt.Errorf("height %d: looking the block up by its ID: %w", b.Height, err)
	}
	if found.Header.GetHeight() != b.Height {
		return errkind.Invalidf("height %d: the node finds the block's ID at height %d", b.Height, found.Header.GetHeight())
	}
	return nil
}
