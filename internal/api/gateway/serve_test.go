package gateway_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"grapevine/api"
	"grapevine/genesis"
	"grapevine/node"
)

// A browser says "none" for a link from a mail or a chat, and keeps that value when the linked site redirects it.
func TestBrowserNeverBroadcastsByGET(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, nil)
	for _, header := range []http.Header{
		{"User-Agent": {"Mozilla/5.0"}, "Sec-Fetch-Site": {"none"}, "Sec-Fetch-Mode": {"navigate"}, "Sec-Fetch-Dest": {"document"}},
		{"Sec-Fetch-Site": {"same-origin"}}, {"Sec-Fetch-Dest": {"image"}},
	} {
		p.edit = func(r *http.Request) { r.Header = header }
		if _, text := p.send("/broadcast_tx_commit?tx=0x61", ""); p.Tip().Height > 0 {
			t.Fatalf("a GET with %v has committed a transaction: %.150s", header, text)
		}
	}
}

func TestWaitingBatchesOfAReaderDoNotKeepWritersOut(t *testing.T) {
	t.Parallel()
	dir, tokens := t.TempDir(), map[string]string{}
	for _, scope := range []string{"read", "submit"} {
		var err error
		if tokens[scope], err = api.CreateToken(filepath.Join(dir, "tokens"), scope, scope); err != nil {
			t.Fatal(err)
		}
	}
	p := startOrderer(t, func(_ *genesis.Genesis, cfg *node.Config) {
		cfg.Dir, cfg.NewChain, cfg.APIAccess = dir, true, api.Access{TokenFile: "tokens"}
	})
	p.edit = func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+tokens["submit"]) }
	p.commit("before" + strings.Repeat("a", 20_000))
	// The first answers make the server send its status.
	batch := batchOf(repeated(8, encodeCall(1, "status", nil)), repeated(30, encodeCall(2, "abci_query", object{"height": "1000000"})))
	held := 0
	for padding := 4_000_000; padding > 1000; {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+p.APIAddr(), strings.NewReader(batch+strings.Repeat(" ", padding)))
		req.Header.Set("Authorization", "Bearer "+tokens["read"])
		res, err := http.DefaultClient.Do(req)
		if err == nil && res.StatusCode == http.StatusOK && held < 30 {
			held++
			defer res.Body.Close()
			continue
		}
		if padding /= 2; err == nil {
			res.Body.Close()
		}
	}
	if _, problem := try[accepted](p, "broadcast_tx_sync", tx("after"+strings.Repeat("a", 20_000))); problem != "" {
		t.Errorf("during a reader's %d requests, a broadcast gives %s", held, problem)
	}
	if status, text := p.send("/v1/txs", strings.Repeat(" ", 60_000)); status == http.StatusServiceUnavailable {
		t.Errorf("and POST /v1/txs gives %s", text)
	}
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// The API has 128 MiB for requests, 128 MiB for large answers and 64 MiB for small ones. The test ends when it refuses a search.
func TestSoakUnreadSearchesStayWithinTheMemoryOfTheAPI(t *testing.T) {
	p := startOrderer(t, func(g *genesis.Genesis, cfg *node.Config) {
		onDisk(t)(g, cfg)
		cfg.Cutter.PreferredBytes = genesis.DefaultMaxBodyBytes
	})
	height := p.commitAll(76, func(i int) string { return fmt.Sprint("fail", i, strings.Repeat("a", 50_000)) })
	p.Close()
	p.start()
	search := encodeCall(1, "tx_search", object{"query": fmt.Sprint("tx.height=", height), "per_page": "100"})
	body := batchOf(search, repeated(8, encodeCall(2, "status", nil)), repeated(19, search)) // the statuses flush an error
	before, most := liveHeap(), 0
	for i, isBusy := 1, false; i <= 400 && !isBusy && most <= 320<<20; i++ {
		c, err := net.Dial("tcp", p.APIAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.(*net.TCPConn).SetReadBuffer(4096)
		fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		start := make([]byte, 500)
		io.ReadFull(c, start)
		if isBusy = strings.Contains(string(start), "busy"); isBusy || i%50 == 0 {
			most = max(most, liveHeap()-before)
			t.Logf("%d requests hold %d MiB", i, most>>20)
		}
	}
	if most > 320<<20 {
		t.Errorf("requests hold %d MiB", most>>20)
	}
}
