package gateway

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// starved is a client that waits for the memory of each answer as long as the API lets it.
type starved struct{ Client }

func (starved) Hold(int) error { return nil }

func (starved) Reserve(ctx context.Context, _ int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	<-ctx.Done()
	return ctx.Err()
}

func TestCallsOfABatchShareOneDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body := "[" + strings.Repeat(`{"jsonrpc":"2.0","id":1,"method":"status"},`, 30) + `{"jsonrpc":"2.0","id":2,"method":"broadcast_tx_sync","params":["YQ=="]}]`
		w, start := httptest.NewRecorder(), time.Now()
		new(Gateway).ServeJSON(w, httptest.NewRequest("POST", "/", nil), []byte(body), starved{})
		if took := time.Since(start); took > time.Minute || !strings.HasSuffix(w.Body.String(), errLate.Error()+"\"}}]\n") {
			t.Errorf("after %v the answer is %s", took, w.Body)
		}
	})
}
