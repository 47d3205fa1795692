package gateway_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/app"
	"grapevine/internal/files/homefile"
	"grapevine/node"
)

// verbose returns the most data that package app allows for a transaction.
type verbose struct{ *bank }

func (a verbose) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	o, err := a.bank.Execute(ctx, b)
	for i := range o.Results {
		o.Results[i].Data = make([]byte, app.MaxData)
	}
	return o, err
}

// The API counts about 17 KiB for a block with one small transaction.
func TestLargeResultsOfAParentAreNotReadForASmallBlock(t *testing.T) {
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = verbose{p.app}
	p.start()
	var pair []string
	for round := range 2 {
		height := p.commitAll(250, func(i int) string { return fmt.Sprint(round, " ", i) })
		p.commit(fmt.Sprint("next ", round))
		pair = append(pair, encodeCall(1, "block", object{"height": height + 1}))
	}
	const calls = 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p.send("/", batchOf(repeated(calls/2, strings.Join(pair, ","))))
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / calls; each > 2<<20 {
		t.Errorf("each small block allocates %d KiB", each>>10)
	}
}

// CosmJS's getTx uses tx_search.
func TestSearchDoesNotDenyATransactionWhoseResultIsMissing(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, onDisk(t))
	p.commit("a")
	p.Close()
	os.RemoveAll(filepath.Join(p.cfg.Dir, homefile.Results)) // the node adopts the application's state, as it does a copy
	os.RemoveAll(filepath.Join(p.cfg.Dir, homefile.GatewayIndex))
	p.start()
	p.wantError("tx", object{"hash": hashOf("a")}, "lacks blocks or results")
	p.wantError("tx_search", object{"query": fmt.Sprintf("tx.hash='%X'", hashOf("a"))}, "lacks blocks or results")
	// CosmJS polls for what it has broadcast, and gives up at an error.
	call[accepted](p, "broadcast_tx_sync", tx("refuse"))
	call[foundTxs](p, "tx_search", object{"query": fmt.Sprintf("tx.hash='%X'", hashOf("refuse"))})
}

func TestSearchByHeightDeniesNoTransactionWhileTheApplicationIsDown(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, onDisk(t))
	p.commit("a")
	p.commit("b")
	p.Close()
	p.app.Kill()
	n, err := node.New(p.cfg)
	if err != nil {
		t.Fatal(err)
	}
	p.Node = n
	go n.Run(context.Background())
	defer n.Close()
	if got, problem := try[foundTxs](p, "tx_search", object{"query": "tx.height=1"}); problem == "" && got.Total != 1 {
		t.Errorf("block 1 has an executed transaction, and the search gives %d without an error", got.Total)
	}
}

// The API has 128 MiB for requests, 128 MiB for large answers and 64 MiB for small ones. The test ends at twice their sum.
func TestSoakConcurrentReadsOfLargeResultsStayWithinTheMemoryOfTheAPI(t *testing.T) {
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = verbose{p.app}
	p.start()
	var calls []string
	for round := range 3 {
		height := p.commitAll(250, func(i int) string { return fmt.Sprint(round, " ", i) })
		calls = append(calls, encodeCall(1, "tx_search", object{"query": fmt.Sprint("tx.height=", height), "per_page": "1"}))
	}
	const limit = 320 << 20
	before, most := liveHeap(), 0
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	var clients sync.WaitGroup
	for i := range 100 {
		clients.Go(func() {
			for k := i; ctx.Err() == nil; k++ {
				req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.APIAddr(), strings.NewReader(batchOf(repeated(5, calls[k%3]+","+calls[(k+1)%3]))))
				if res, err := http.DefaultClient.Do(req); err == nil {
					io.Copy(io.Discard, res.Body)
					res.Body.Close()
				}
			}
		})
	}
	for live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}; ctx.Err() == nil && most <= 2*limit; time.Sleep(time.Millisecond) {
		metrics.Read(live)
		most = max(most, int(live[0].Value.Uint64())-before)
	}
	cancel()
	clients.Wait()
	if t.Logf("%d MiB", most>>20); most > limit {
		t.Errorf("100 clients that read their answers at once make the peer hold %d MiB", most>>20)
	}
}
