package abci

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
)

// shareOnALoadedChain appends a block and makes a call each second, and returns the percentage of the calls that succeed. A block takes the
// application a time, and another client repeats a query of 2 s.
func shareOnALoadedChain(t *testing.T, blockCost time.Duration, call func(p *peer, round int) error) int64 {
	s := costlyServer(t, false)
	finalize := s.methods[finalizeBlock]
	s.methods[finalizeBlock] = func(request message) message { time.Sleep(blockCost); return finalize(request) }
	p := newPeer(t, s.dial)
	p.start()
	time.Sleep(time.Second)
	defer time.Sleep(5 * time.Minute) // for the remaining blocks
	defer keepCalling(t, 1, func(ctx context.Context) {
		if _, _, err := p.runner.Query(ctx, ctx, app.Query{Data: []byte("2s")}, 0); err != nil {
			time.Sleep(100 * time.Millisecond)
		}
	})()
	const rounds = 300
	var all sync.WaitGroup
	var served atomic.Int64
	for i := range rounds {
		time.Sleep(time.Second + 7*time.Microsecond)
		p.append("b")
		all.Go(func() {
			if call(p, i) == nil {
				served.Add(1)
			}
		})
	}
	all.Wait()
	return 100 * served.Load() / rounds
}

// The blocks need more than the half of the time that queries leave them, and a slow application takes no transactions.
func TestCostlyQueriesKeepNoTransactionOutOfALoadedChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if share := shareOnALoadedChain(t, 800*time.Millisecond, func(p *peer, round int) error {
			txs := p.lasting(1000+round, "valid", 1)
			_, err := p.runner.Check(t.Context(), txs)
			p.runner.NotPooled(txs[0])
			return err
		}); share < 33 {
			t.Errorf("%d%% of the submissions are accepted", share)
		}
	})
}

func TestApplicationThatNeverCatchesUpAnswersCheapQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if share := shareOnALoadedChain(t, 1100*time.Millisecond, func(p *peer, _ int) error {
			_, _, err := p.runner.Query(t.Context(), t.Context(), app.Query{Data: []byte("1ms")}, 0)
			return err
		}); share < 33 {
			t.Errorf("%d%% of the queries are answered", share)
		}
	})
}
