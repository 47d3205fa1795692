// Package ledgers checks the ledgers of a network's peers: all ledgers must have the same
// blocks, and each acknowledged transaction exactly once.
//
// This package is for people who test networks or study gossip protocols.
//
// Callers first wait with Quiet until the network has settled, so that all peers are read in the
// same state:
//
//	Quiet     every pool is empty and every peer is at the same height
//	Agree     every peer has the same block at every height
//	Payloads  every ledger has each payload as often as it was submitted
//	Present   every ledger has each transaction exactly once
//	Missing   returns the transactions that are in no block
//
// The checks read every block that each peer holds, through the peers' APIs. What a pruned peer no longer holds has to be confirmed by its
// index of transactions, or by another peer.
package ledgers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/report"
	"grapevine/testnet/traffic"
)

// Peer is a peer with an API client.
type Peer = traffic.Peer

// Finding is the result of a check.
type Finding struct {
	Height   uint64   // the greatest height of the checked ledgers
	Base     uint64   // the greatest base: below it, some ledger lacks blocks
	Problems []string // at most mostProblems

	// Only Agree sets these.
	Heights []uint64 // the height of each peer, but at most Height
	Fork    uint64   // the lowest height at which two ledgers have different blocks; 0: none
}

// OK says that no problem was found.
func (f Finding) OK() bool { return len(f.Problems) == 0 }

// mostProblems bounds the problems of a finding: one failed peer can cause thousands.
const mostProblems = 20

func (f *Finding) add(format string, args ...any) {
	if len(f.Problems) < mostProblems {
		f.Problems = append(f.Problems, fmt.Sprintf(format, args...))
	}
}

// pollEvery is how often functions that wait request a peer's status.
const pollEvery = 50 * time.Millisecond

// Agree compares the IDs of all peers' blocks, up to the greatest height that any peer has at the
// start. A peer that has not reached this height when patience ends is a problem.
func Agree(ctx context.Context, peers []Peer, patience time.Duration) (Finding, error) {
	var f Finding
	states, err := Statuses(ctx, peers)
	if err != nil {
		return f, err
	}
	for _, s := range states {
		f.Height, f.Base = max(f.Height, s.Height), max(f.Base, s.Base)
	}
	f.Heights, err = reach(ctx, peers, f.Height, patience)
	if err != nil {
		return f, err
	}
	ids := make([]map[uint64]string, len(peers))
	err = Each(peers, func(i int, p Peer) error {
		ids[i] = map[uint64]string{}
		_, err := heldBlocks(ctx, p, 1, f.Heights[i], api.TxsNone, func(b *apipb.Block) { ids[i][b.Header.Height] = b.Header.Id })
		return err
	})
	if err != nil {
		return f, err
	}

	f.findForks(peers, ids)
	for i, p := range peers {
		if f.Heights[i] < f.Height {
			f.add("%s is at height %d, another peer at %d", p.Name, f.Heights[i], f.Height)
		}
	}
	return f, nil
}

// findForks reports for each peer the first height at which it differs from the first peer that has a block there. No single peer can be the
// reference, since it may be behind or pruned.
func (f *Finding) findForks(peers []Peer, ids []map[uint64]string) {
	for i, p := range peers {
		for _, h := range slices.Sorted(maps.Keys(ids[i])) {
			first := slices.IndexFunc(ids, func(held map[uint64]string) bool { return held[h] != "" })
			if ids[i][h] == ids[first][h] {
				continue
			}

			f.add("at height %d %s has block %s, %s has %s", h, p.Name, ids[i][h], peers[first].Name, ids[first][h])
			if f.Fork == 0 || h < f.Fork {
				f.Fork = h
			}
			break
		}
	}
}

// reach waits until every peer has reached a height or patience ends. It returns each peer's height, but
// at most the given one.
func reach(ctx context.Context, peers []Peer, height uint64, patience time.Duration) ([]uint64, error) {
	deadline := time.Now().Add(patience)
	heights := make([]uint64, len(peers))
	err := Each(peers, func(i int, p Peer) error {
		for {
			s, err := p.Client.Status(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
			heights[i] = min(s.Height, height)
			if s.Height >= height || time.Now().After(deadline) {
				return nil
			}
			if err := apicall.Sleep(ctx, pollEvery); err != nil {
				return err
			}
		}
	})
	return heights, err
}

// Quiet waits until every pool is empty and every peer is at the same height. Meanwhile it calls
// progress with the number of transactions in the fullest pool.
func Quiet(ctx context.Context, peers []Peer, patience time.Duration, progress func(waiting uint32)) error {
	deadline := time.Now().Add(patience)
	for {
		states, err := Statuses(ctx, peers)
		if err != nil {
			return err
		}
		low, high, waiting := states[0].Height, states[0].Height, uint32(0)
		for _, s := range states {
			low, high, waiting = min(low, s.Height), max(high, s.Height), max(waiting, s.PoolTxs)
		}
		if low == high && waiting == 0 {
			return nil
		}
		progress(waiting)
		if time.Now().After(deadline) {
			return notQuiet{patience: patience, low: low, high: high, waiting: waiting}
		}
		if err := apicall.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// notQuiet is the time-out of Quiet, with the peers' last state.
type notQuiet struct {
	patience  time.Duration
	low, high uint64
	waiting   uint32
}

func (e notQuiet) Unwrap() error { return context.DeadlineExceeded }

func (e notQuiet) Error() string {
	text := fmt.Sprintf("after %v the peers are at heights %d to %d", e.patience, e.low, e.high)
	if e.low == e.high {
		text = fmt.Sprintf("after %v the chain is at height %d", e.patience, e.high)
	}
	if e.waiting > 0 {
		text += ", and a pool still holds " + report.Count(int(e.waiting), "transaction")
	}
	return text
}

// Statuses returns the status of every peer.
func Statuses(ctx context.Context, peers []Peer) ([]*apipb.GetStatusResponse, error) {
	states := make([]*apipb.GetStatusResponse, len(peers))
	err := Each(peers, func(i int, p Peer) (err error) {
		if states[i], err = p.Client.Status(ctx); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
		return nil
	})
	return states, err
}

// heldBlocks is like blocks, but skips the blocks that the peer has pruned, also meanwhile. If it has skipped any, it returns the height
// from which on it has read all, and otherwise 0.
func heldBlocks(ctx context.Context, p Peer, next, upto uint64, txs string, with func(*apipb.Block)) (base uint64, err error) {
	for {
		s, statusErr := p.Client.Status(ctx)
		switch {
		case statusErr != nil:
			return 0, fmt.Errorf("%s: %w", p.Name, statusErr)
		case s.Base > next:
			next, base = s.Base, s.Base
		case err != nil:
			return 0, err
		}
		err = blocks(ctx, p, next, upto, txs, func(b *apipb.Block) {
			with(b)
			next++
		})
		if !api.NotFound(err) {
			return base, err
		}
	}
}

// blocks calls a function with each of a peer's blocks, from height next to height upto. The format of the
// transactions is one of api.TxsNone, api.TxsIDs and api.TxsFull.
func blocks(ctx context.Context, p Peer, next, upto uint64, txs string, with func(*apipb.Block)) error {
	if upto < next {
		return nil
	}
	for b, err := range p.Client.Watch(ctx, &apipb.WatchBlocksRequest{From: next, Txs: txs}) {
		if err != nil {
			return fmt.Errorf("%s, block %d: %w", p.Name, next, err)
		}
		if b.Header.GetHeight() != next {
			return fmt.Errorf("%s sent block %d where block %d was due", p.Name, b.Header.GetHeight(), next)
		}
		with(b)
		if next == upto {
			return nil
		}
		next++
	}
	return fmt.Errorf("%s, block %d: the stream ended", p.Name, next)
}

// Each calls a function for all peers concurrently, and joins the errors.
func Each(peers []Peer, with func(i int, p Peer) error) error {
	errs := make([]error, len(peers))
	var all sync.WaitGroup
	for i, p := range peers {
		all.Go(func() { errs[i] = with(i, p) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// Payloads checks that each payload is as often in every ledger as in the list. It ignores payloads that are
// not in the list.
func Payloads(ctx context.Context, peers []Peer, payloads [][]byte) (Finding, error) {
	want := map[string]int{}
	for _, p := range payloads {
		want[string(p)]++
	}
	return count(ctx, peers, want, api.TxsFull, func(b *apipb.Body, saw func(string)) {
		for _, t := range b.GetTransactions() {
			if t.Kind == uint32(block.KindPayload) {
				saw(string(t.Payload))
			}
		}
	})
}

// Present checks that every ledger has each transaction exactly once.
func Present(ctx context.Context, peers []Peer, ids []block.ID) (Finding, error) {
	want := map[string]int{}
	for _, id := range ids {
		want[id.String()] = 1
	}
	return count(ctx, peers, want, api.TxsIDs, func(b *apipb.Body, saw func(string)) {
		for _, id := range b.GetTxIds() {
			saw(id)
		}
	})
}

// Missing returns the transactions that are in no block above a height in a peer's ledger.
func Missing(ctx context.Context, p Peer, above uint64, ids []block.ID) (map[block.ID]bool, error) {
	states, err := Statuses(ctx, []Peer{p})
	if err != nil {
		return nil, err
	}
	missing := make(map[block.ID]bool, len(ids))
	for _, id := range ids {
		missing[id] = true
	}
	base, err := heldBlocks(ctx, p, above+1, states[0].Height, api.TxsIDs, func(b *apipb.Block) {
		for _, text := range b.Body.GetTxIds() {
			if id, err := block.ParseID(text); err == nil {
				delete(missing, id)
			}
		}
	})
	if err != nil || base == 0 {
		return missing, err
	}
	for id := range missing {
		committed, knownFrom, err := lookUp(ctx, p, id.String(), base)
		switch {
		case err != nil:
			return nil, err
		case committed:
			delete(missing, id)
		case knownFrom > above+1:
			return nil, fmt.Errorf("%s: transaction %s is not known below height %d, and may have been committed", p.Name, id, knownFrom)
		}
	}
	return missing, nil
}

// lookUp asks the index of a pruned peer for a transaction. If it is not there, the peer knows that of the heights from knownFrom on.
func lookUp(ctx context.Context, p Peer, id string, base uint64) (committed bool, knownFrom uint64, err error) {
	got, err := p.Client.FindTx(ctx, id)
	if err != nil {
		return false, 0, fmt.Errorf("%s: %w", p.Name, err)
	}
	return got.Status == api.StatusCommitted, cmp.Or(got.KnownFrom, base), nil // earlier releases search only the blocks that they hold
}

// tally has how often keys occur in a peer's ledger.
type tally struct {
	times map[string]int
	// unknownBelow has, for each key that occurs too rarely, the height below which the ledger may have it; 0 or 1: none.
	unknownBelow map[string]uint64
}

// readTally counts the wanted keys in a peer's ledger up to a height. For the arguments, see count.
func readTally(ctx context.Context, p Peer, upto uint64, want map[string]int, txs string, list func(b *apipb.Body, saw func(string))) (tally, error) {
	t := tally{make(map[string]int, len(want)), map[string]uint64{}}
	base, err := heldBlocks(ctx, p, 1, upto, txs, func(b *apipb.Block) {
		list(b.Body, func(key string) {
			if _, wanted := want[key]; wanted {
				t.times[key]++
			}
		})
	})
	if err != nil || base == 0 {
		return t, err
	}
	for key, n := range want {
		committed, knownFrom := false, base
		if t.times[key] >= n {
			continue
		}
		if txs == api.TxsIDs {
			if committed, knownFrom, err = lookUp(ctx, p, key, base); err != nil {
				return t, err
			}
		}
		if t.unknownBelow[key] = knownFrom; committed {
			t.times[key]++
		}
	}
	return t, nil
}

// count reads every ledger up to its tip, and checks that each key occurs as often as want says. The keys
// are payloads or transaction IDs: list calls saw with each key in a body.
func count(ctx context.Context, peers []Peer, want map[string]int, txs string, list func(b *apipb.Body, saw func(string))) (Finding, error) {
	var f Finding
	states, err := Statuses(ctx, peers)
	if err != nil {
		return f, err
	}
	got := make([]tally, len(peers))
	err = Each(peers, func(i int, p Peer) (err error) {
		got[i], err = readTally(ctx, p, states[i].Height, want, txs, list)
		return err
	})
	if err != nil {
		return f, err
	}
	keys := slices.Sorted(maps.Keys(want))
	for i, p := range peers {
		f.Height, f.Base = max(f.Height, states[i].Height), max(f.Base, states[i].Base)
		for _, key := range keys {
			switch n, below := got[i].times[key], got[i].unknownBelow[key]; {
			case n == want[key]:
			case below <= 1:
				f.add("%s has %s %s, want %s", p.Name, quote(key), times(n), times(want[key]))
			case !slices.ContainsFunc(got, func(other tally) bool { return other.times[key] == want[key] }):
				f.add("%s has %s %s from height %d on, want %s: it is not known below that height", p.Name, quote(key), times(n), below, times(want[key]))
			}
		}
	}
	return f, nil
}

// quote returns a key in quotation marks, shortened if it is long.
func quote(key string) string {
	const most = 64 // a whole transaction ID, or a recognisable part of a payload
	if len(key) > most {
		return fmt.Sprintf("%q…", key[:most])
	}
	return fmt.Sprintf("%q", key)
}

// times returns a number of occurrences in words.
func times(n int) string {
	switch n {
	case 0:
		return "not at all"
	case 1:
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}
