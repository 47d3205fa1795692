package mempool

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

var orderTime = time.Unix(1000, 0)

// sentBy returns transactions as an origin sends them.
func sentBy(t *testing.T, origin *Pool, txs ...*block.Tx) (sent []*block.Tx) {
	t.Helper()
	if _, err := origin.SubmitAndSend(orderTime, txs, true, func(list []*block.Tx) { sent = list }); err != nil {
		t.Fatal(err)
	}
	return sent
}

func deliver(p *Pool, from string, txs ...*block.Tx) []Verdict {
	return p.OfferUnchecked(orderTime, from, txs, func(list []*block.Tx) []error { return make([]error, len(list)) })
}

func wantNextBlock(t *testing.T, p *Pool, want ...*block.Tx) {
	t.Helper()
	got := p.Select(time.Time{}, p.table.height+1, 1000, 1<<20, 1<<20)
	if !slices.EqualFunc(got, want, func(a, b *block.Tx) bool { return a.ID() == b.ID() }) {
		t.Fatalf("the next block has %d transactions, want %d in their order", len(got), len(want))
	}
}

func TestOrderHoldsWhicheverWayTxsTake(t *testing.T) {
	txs := run(1, 40)
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		sent := sentBy(t, mustOpen(t, Config{}), txs...)

		for range 2 { // the second pool gets them by reconciliation with the first
			p := mustOpen(t, Config{})
			for _, i := range rng.Perm(len(sent)) {
				wantAll(t, deliver(p, fmt.Sprint(rng.IntN(3)), sent[i]), Accepted)
				count, _, _ := p.Pending()
				wantNextBlock(t, p, txs[:count]...)
			}
			wantNextBlock(t, p, txs...)

			hashes, _ := p.InventoryBefore(block.SipKey{}, time.Time{}, 0, math.MaxUint64, len(txs))
			sent = p.BySaltedHashInTurns(block.SipKey{}, hashes, 1<<20)
		}
	}
}

func TestCommittedPredecessorEndsTheWait(t *testing.T) {
	sent := sentBy(t, mustOpen(t, Config{}), run(1, 3)...)

	live := mustOpen(t, Config{})
	deliver(live, "a", sent[1:]...)
	live.Committed(orderTime, 1, sent[:2])
	wantNextBlock(t, live, sent[2])

	restarted := mustOpen(t, Config{Committed: func(id block.ID) (bool, error) { return id == sent[0].ID(), nil }})
	deliver(restarted, "a", sent[1:]...)
	wantNextBlock(t, restarted, sent[1:]...)
}

func TestOriginNamesOnlyPendingPredecessors(t *testing.T) {
	first, brief, last := newTx(1, 1, 100, 1), newTx(1, 2, 1, 1), newTx(1, 3, 100, 1)
	cfg := Config{Journal: t.TempDir()}
	origin := mustOpen(t, cfg)
	sentBy(t, origin, first, brief, last)
	origin.Close()

	origin = mustOpen(t, cfg)
	if plain := origin.LocalPlain()[2]; !plain.Predecessor().IsZero() || origin.Outgoing(plain).Predecessor() != brief.ID() {
		t.Errorf("the plain transaction names %s, and the outgoing one %s", plain.Predecessor().Short(), origin.Outgoing(plain).Predecessor().Short())
	}
	if got := origin.Local()[2].Predecessor(); got != brief.ID() {
		t.Errorf("after a restart the last one follows %s", got.Short())
	}
	origin.Committed(orderTime, 1, nil)
	if got := origin.Local()[1].Predecessor(); got != first.ID() {
		t.Errorf("after an expiry the last one follows %s", got.Short())
	}
}

func TestFalsePredecessorDelaysOnlyItsOwnCopy(t *testing.T) {
	sent := sentBy(t, mustOpen(t, Config{}), run(1, 2)...)
	forged := sent[1].WithPredecessor(block.ID{1})

	for name, overcome := range map[string]func(*Pool){
		"the origin's copies race": func(p *Pool) { deliver(p, "origin", sent[1], sent[0]) },
		"a client submits them":    func(p *Pool) { sentBy(t, p, sent[0], forged) },
		"an orderer hands over":    func(p *Pool) { p.Owe(orderTime, "orderer", sent[0], forged) },
	} {
		t.Run(name, func(t *testing.T) {
			p := mustOpen(t, Config{})
			deliver(p, "liar", forged)
			if _, since := p.Watch(1, Backlog{}); !since.IsZero() {
				t.Error("the leader has to answer for a transaction that waits")
			}

			overcome(p)
			wantNextBlock(t, p, sent...)
		})
	}
}

func TestWaitingTxIsRequestedOnlyIfNothingElseIsMissing(t *testing.T) {
	sent := sentBy(t, mustOpen(t, Config{}), run(1, 2)...)
	var key block.SipKey
	hashes := []uint64{key.Sum64(sent[0].ID()), key.Sum64(sent[1].ID())}

	p := mustOpen(t, Config{})
	deliver(p, "a", sent[1])
	if both, alone := p.Unknown(key, hashes), p.Unknown(key, hashes[1:]); !slices.Equal(both, hashes[:1]) || len(alone) != 1 {
		t.Errorf("requests %d of both, and %d of the second alone", len(both), len(alone))
	}
}

func TestWaitingFloodIsBoundedAndGivesWay(t *testing.T) {
	const poolTxs = 400
	p := mustOpen(t, Config{MaxTxs: poolTxs})
	for i := range uint64(5 * poolTxs) {
		deliver(p, fmt.Sprint("liar", i/poolTxs), newTx(1, i, 5, 1).WithPredecessor(block.ID{1}))
	}
	if got := len(slices.Collect(p.waiting.All())); got != poolTxs/4 {
		t.Errorf("%d transactions wait", got)
	}

	sent := sentBy(t, mustOpen(t, Config{}), run(1, 10)...)
	deliver(p, "origin", sent[1:]...)
	deliver(p, "origin", sent[0])
	wantNextBlock(t, p, sent...)

	p.Committed(orderTime, 5, nil)
	if got := len(slices.Collect(p.waiting.All())); got > 0 {
		t.Errorf("%d expired transactions wait", got)
	}
}
