package failover

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
)

func TestCallsJoinAndLeaveSharedRequests(t *testing.T) {
	const commit, never = time.Second, time.Hour
	type call struct {
		timeout, took time.Duration
		inDoubt       bool
	}
	lone, shared := call{never, commit, false}, call{never, gatherStep + commit, false}
	early, late := call{gatherStep / 2, gatherStep / 2, false}, call{commit / 2, commit / 2, true}

	for name, c := range map[string]struct {
		calls    []call
		requests []int // their numbers of transactions
	}{
		"a lone call waits for nothing":     {[]call{lone}, []int{1}},
		"a request is bounded":              {append([]call{lone}, slices.Repeat([]call{shared}, 70)...), []int{1, 6, 64}},
		"a call leaves before the request":  {[]call{lone, early, shared, shared}, []int{1, 2}},
		"a call leaves during the request":  {[]call{lone, late, shared}, []int{1, 2}},
		"the last call cancels the request": {[]call{lone, late, late}, []int{1, 2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var requests []int
			s := &sharing{send: func(ctx context.Context, _ apicall.Wait, txs []*block.Tx) reply {
				mu.Lock()
				requests = append(requests, len(txs))
				mu.Unlock()
				select {
				case <-time.After(commit):
					return reply{verdicts: make([]*apipb.TxVerdict, len(txs))}
				case <-ctx.Done():
					return reply{err: ctx.Err(), inDoubt: true}
				}
			}}
			s.gathering = map[apicall.Wait]*sharedRequest{}

			start := time.Now()
			var calls sync.WaitGroup
			for i, want := range c.calls {
				tx := block.TxFields{Nonce: uint64(i), Payload: make([]byte, 1024-block.TxOverhead)}.WithSignature(block.Signature{})
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), want.timeout)
					defer cancel()
					r := s.submit(ctx, apicall.Wait{}, tx)
					if got := (call{want.timeout, time.Since(start), r.inDoubt}); got != want {
						t.Errorf("%s: call %d: got %v, want %v", name, i, got, want)
					}
				})
				synctest.Wait()
			}
			calls.Wait()

			slices.Sort(requests)
			if !slices.Equal(requests, c.requests) || s.running != 0 {
				t.Errorf("%s: requests of %v transactions, and %d still run; want %v", name, requests, s.running, c.requests)
			}
		})
	}
}
