package api

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api/apipb"
	"grapevine/api/codec"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

// txLines opens a stream of transactions. The function returns its next message as text: the height, and index=payload of each match.
func (w *world) txLines(query string) func() string {
	next, _ := w.lines("/v1/txs" + query)
	return func() string {
		w.t.Helper()
		line, err := next()
		res := &apipb.WatchTxsResponse{}
		if err != nil || (codec.JSON{}).Unmarshal([]byte(line), res) != nil {
			w.t.Fatalf("%s: the line is %q, %v", query, line, err)
		}
		text := fmt.Sprint(res.Height)
		for _, t := range res.Txs {
			text += fmt.Sprintf(" %d=%s", t.Index, t.Tx.Payload)
			if t.Result != nil {
				text += fmt.Sprintf("(%d)", t.Result.Code)
			}
		}
		if res.GetWarning() != "" {
			text += " warning"
		}
		if res.GetEnd() {
			text += " end"
		}
		return text
	}
}

func TestTxStreamFiltersFromACursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.Listener = NewMemory() })
		other := sig.NewKey([32]byte{3})
		w.grow(w.tx("a/1"), w.tx("b/2"), other.SignTx(w.cfg.Genesis.ID(), block.TxFields{Expiry: 100, Payload: []byte("a/3")}))
		w.grow(w.tx("\xff\x00"))
		w.grow(w.tx("b/4"))
		for query, want := range map[string][]string{
			"?from=1":                                          {"1 0=a/1 1=b/2 2=a/3", "2 0=\xff\x00", "3 0=b/4"},
			"?from=1&index=1&prefix=b/":                        {"1 1=b/2", "3 0=b/4"},
			"?from=1&index=3&prefix=a/":                        {"3"},
			"?from=1&prefix=" + url.QueryEscape("\xff"):        {"2 0=\xff\x00", "3"},
			"?from=1&sender=" + genesis.PeerID(other.Public()): {"1 2=a/3", "3"},
			"?from=1&prefix=a&sender=" + other.Public().String() + "&sender=" + w.sender.Public().String(): {"1 0=a/1 2=a/3", "3"},
			"": {"3"},
		} {
			next := w.txLines(query)
			for _, want := range want {
				if got := next(); got != want {
					t.Errorf("%s: got %q, want %q", query, got, want)
				}
			}
		}
		next, start := w.txLines("?from=4&prefix=c"), time.Now()
		w.grow(w.tx("d"))
		if got := next(); got != "4" || time.Since(start) > 0 {
			t.Errorf("after a block without a match: got %q after %v", got, time.Since(start))
		}
		if got := next(); got != "4" || time.Since(start) != heartbeatInterval {
			t.Errorf("without a block: got %q after %v", got, time.Since(start))
		}
	})
}

func TestTxStreamSendsOnlyPayloads(t *testing.T) {
	for kind, want := range map[block.Kind]bool{block.KindPayload: true, block.KindConfig: false, block.KindMarker: false, 9: false} {
		if got := new(txStream).matches(&block.Tx{TxFields: block.TxFields{Kind: kind}}); got != want {
			t.Errorf("kind %d matches: %v", kind, got)
		}
	}
}

func TestTxStreamRefusesBadRequests(t *testing.T) {
	w := newWorld(t, nil)
	for query, words := range map[string]string{
		"sender=bob":     "64 hexadecimal digits",
		"index=2":        "without from",
		"from=1&index=x": "want the index",
		"last=3":         "unknown query parameter",
		"prefix=" + strings.Repeat("x", maxFilterPrefix+1):                    "at most 256",
		strings.Repeat("sender="+block.ID{}.String()+"&", maxFilterSenders+1): "at most 32",
	} {
		status, body := w.get("/v1/txs?" + query)
		w.want(query, status, body, 400, words)
	}
}

// Streams that search old blocks share one rate, and report how far they are.
func TestTxStreamsSearchAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.Listener = NewMemory() })
		const blocks, size, streams = 30, 512 << 10, 12
		for range blocks {
			var txs []*block.Tx
			for range 16 {
				txs = append(txs, w.tx(strings.Repeat("x", size/16)))
			}
			w.grow(txs...)
		}
		onDisk := 0
		for w.cfg.Ledger.Recent(uint64(onDisk+1)) == nil {
			onDisk++
		}
		var readers []func() string
		for range streams {
			readers = append(readers, w.txLines("?from=1&prefix=y"))
		}
		start := time.Now()
		for _, next := range readers {
			if got := next(); got == fmt.Sprint(blocks) || time.Since(start) > 2*progressInterval {
				t.Fatalf("the first progress is %s after %v", got, time.Since(start))
			}
		}
		for readers[0]() != fmt.Sprint(blocks) {
		}
		want := time.Duration(streams*onDisk*size) * time.Second / scanRate
		if took := time.Since(start); took < want*3/4 || took > want*5/4 {
			t.Errorf("%d streams have searched %d blocks on the disk in %v, want %v", streams, onDisk, took, want)
		}
	})
}
