package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/mempool"
)

// The pool is closed next, so that no submission may run afterwards.
func TestOwnSubmissionsEndBeforeCloseReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int32
		s := &ownSubmissions{log: slog.New(slog.DiscardHandler), submit: func(ctx context.Context, _ []*block.Tx) ([]mempool.Verdict, error) {
			<-ctx.Done()
			time.Sleep(time.Second) // a write to the journal
			ended.Add(1)
			return nil, ctx.Err()
		}}
		s.ctx, s.cancel = context.WithCancel(t.Context())
		s.begin(nil)
		s.begin(nil)
		if s.close(); ended.Load() != 2 {
			t.Errorf("%d of 2 submissions have ended", ended.Load())
		}
		s.begin(nil)
		if time.Sleep(time.Minute); ended.Load() != 2 {
			t.Error("a submission has begun after close")
		}
	})
}
