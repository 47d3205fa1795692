package gateway

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/app/execution"
	"grapevine/mempool"
)

func TestConcurrentBroadcastsOfAClientShareASubmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		submitted, proceed := make(chan string, 10), make(chan struct{})
		b := batcher{latest: map[string]*batch{}}
		b.submit = func(ctx context.Context, txs []*block.Tx) (list []outcome, _ error) {
			names := ""
			for _, tx := range txs {
				names += string(tx.Payload[:1])
				list = append(list, outcome{verdict: mempool.Verdict{Err: errors.New(string(tx.Payload))}})
			}
			submitted <- names
			<-proceed
			return list, ctx.Err()
		}

		key := sig.Generate()
		var requests sync.WaitGroup
		broadcast := func(ctx context.Context, client, payload string) {
			requests.Go(func() {
				tx := key.SignTx(block.ID{}, block.TxFields{Payload: []byte(payload)})
				list, err := b.do(execution.WithClient(ctx, client), []*block.Tx{tx})
				if err != nil || len(list) != 1 || list[0].verdict.Err.Error() != payload {
					t.Errorf("%.1s has not got its own outcome: %v", payload, err)
				}
			})
			synctest.Wait()
		}

		leaving, leave := context.WithCancel(t.Context())
		broadcast(t.Context(), "alice", "a")
		broadcast(leaving, "alice", "b")
		broadcast(t.Context(), "alice", "c")
		broadcast(t.Context(), "alice", "c")
		broadcast(t.Context(), "alice", strings.Repeat("d", maxBatchBytes))
		broadcast(t.Context(), "bob", "e")
		leave()
		close(proceed)
		requests.Wait()

		var got []string
		for len(submitted) > 0 {
			got = append(got, <-submitted)
		}
		if want := []string{"a", "c", "d", "e", "bc"}; !slices.Equal(got, want) || len(b.latest) > 0 {
			t.Errorf("the submissions are %q, and %d batches remain: want %q, and none", got, len(b.latest), want)
		}
	})
}
