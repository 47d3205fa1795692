package ledgers

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/ledger"
)

// Of a pruned peer the checks read what it holds. They pass only if its index or another peer confirms the rest.
func TestChecksOfPrunedPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := newWorld(t, 2), t.Context()
		old, recent, lost := w.tx(1, "old"), w.tx(2, "recent"), w.tx(3, "lost")
		w.appendAll(t, old)
		w.appendAll(t, recent)
		if err := w.ledgers[0].PruneTo(ledger.Keep{Blocks: 1}, time.Now(), math.MaxUint64); err != nil {
			t.Fatal(err)
		}
		pruned := w.peers[:1]
		f, err := Agree(ctx, w.peers, 0)
		if want(t, "equal chains", f, err, ""); f.Base != 2 {
			t.Errorf("the base is %d, want 2", f.Base)
		}
		f, err = Present(ctx, pruned, []block.ID{old.ID(), recent.ID()})
		want(t, "an ID in the index", f, err, "")
		f, err = Present(ctx, pruned, []block.ID{lost.ID()})
		want(t, "a lost transaction", f, err, "not at all, want once")
		f, err = Payloads(ctx, w.peers, [][]byte{old.Payload, recent.Payload})
		want(t, "a payload that another peer holds", f, err, "")
		f, err = Payloads(ctx, pruned, [][]byte{old.Payload, recent.Payload})
		want(t, "a payload that no peer holds", f, err, "not known below")
		if missing, err := Missing(ctx, pruned[0], 0, []block.ID{old.ID(), recent.ID(), lost.ID()}); err != nil || len(missing) != 1 || !missing[lost.ID()] {
			t.Errorf("%v are missing, %v", missing, err)
		}
		w.append(t, 0, w.tx(4, "one"))
		w.append(t, 1, w.tx(5, "another"))
		f, err = Agree(ctx, w.peers, 0)
		want(t, "a fork", f, err, "at height 3")
	})
}
