package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

// The context that ends with the client is also that of the request's minute.
func TestSoakBatchOfRepeatedPayloadsEndsWithItsRequest(t *testing.T) {
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = verbose{p.app}
	p.start()
	var pair []string
	for round := range 2 {
		b, err := p.Block(p.commitAll(250, func(i int) string { return fmt.Sprint(round, " ", i) }))
		if err != nil {
			t.Fatal(err)
		}
		pair = append(pair, encodeCall(1, "broadcast_tx_sync", tx(string(b.Txs[0].Payload))))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.APIAddr(), strings.NewReader(batchOf(repeated(500, strings.Join(pair, ",")))))
	if res, err := http.DefaultClient.Do(req); err == nil {
		res.Body.Close()
	}
	time.Sleep(time.Second)
	before := allocated()
	time.Sleep(time.Second)
	testkit.AtMostInRealTime(t, "MiB/s read a second after the client has left", (allocated()-before)>>20, 50)
}

func TestSoakRetriedPayloadIsAmongTheLastOnes(t *testing.T) {
	p := startOrderer(t, nil)
	p.app.refusing.Store(true)
	p.commit("retried")
	for batch := range 10 {
		var calls []string
		for i := range 1000 - batch/9 {
			calls = append(calls, encodeCall(i, "broadcast_tx_sync", tx(fmt.Sprint(batch, " ", i))))
		}
		p.send("/", batchOf(calls...))
	}
	p.app.refusing.Store(false)
	if got := p.commit("retried"); got.Height == 0 || got.TxResult.Code != 0 {
		t.Fatal(got)
	}
	p.commit("one other")
	if got, problem := try[committed](p, "broadcast_tx_commit", tx("retried")); !strings.Contains(problem, "already exists") {
		t.Errorf("the last payload but one is executed again in block %d, with the error %q", got.Height, problem)
	}
}
