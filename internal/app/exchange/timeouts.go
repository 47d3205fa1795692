package exchange

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A chunk is given up, by either side, if minProgress bytes take longer than stallTimeout.
const (
	minProgress  = 32 << 10
	stallTimeout = 20 * time.Second
)

var errStalled = errors.New("it is silent or too slow")

func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("it has not answered in %v", d))
}

// progressWatch counts the bytes that are written to it, and ends a context if they come too slowly.
type progressWatch struct {
	bytes   atomic.Int64
	timeout time.Duration // for each minProgress bytes
	timer   *time.Timer
	cancel  context.CancelCauseFunc
}

func watchProgress(ctx context.Context, timeout time.Duration) (context.Context, *progressWatch) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(errStalled) })
	return ctx, &progressWatch{timeout: timeout, timer: timer, cancel: cancel}
}

func (w *progressWatch) Write(p []byte) (int, error) {
	after := w.bytes.Add(int64(len(p)))
	before := after - int64(len(p))
	if after/minProgress > before/minProgress {
		w.timer.Reset(w.timeout)
	}
	return len(p), nil
}

// stop ends the context.
func (w *progressWatch) stop() {
	w.timer.Stop()
	w.cancel(nil)
}
