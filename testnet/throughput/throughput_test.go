package throughput

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"grapevine/block"
)

func TestTable(t *testing.T) {
	ours := Row{Network: "Grapevine", Offered: 13000, Committed: 120_000, Took: 10 * time.Second, P95: 230 * time.Millisecond, Processor: 12 * time.Second, Memory: 200 << 20}
	other := Row{Network: "CometBFT", Offered: 5000, Committed: 40_000, Took: 10 * time.Second, P95: time.Second, Processor: 20 * time.Second, Memory: 300 << 20}
	o := Options{Rate: 13000, CometRate: 5000, Duration: time.Minute, Size: 250, Orderers: 1}
	for name, c := range map[string]struct {
		rows []Row
		want []string
		not  string
	}{
		"both": {rows: []Row{ours, other}, want: []string{
			"| Grapevine | 13000 | 12000 | 0.23 s | 100 µs | 200 MiB |", "| CometBFT | 5000 | 4000 | 1.00 s | 500 µs | 300 MiB |", "CometBFT: 3.0\n", "one orderer",
		}},
		"Grapevine alone":       {rows: []Row{ours}, want: []string{"| Grapevine | 13000 | 12000 |"}, not: "CometBFT"},
		"nothing was committed": {rows: []Row{ours, {Network: "CometBFT"}}, want: []string{"| CometBFT | 0 | 0 |", "unknown"}},
	} {
		var out bytes.Buffer
		if err := write(&out, o, c.rows); err != nil {
			t.Fatal(err)
		}
		for _, want := range c.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s: no %q in\n%s", name, want, &out)
			}
		}
		if c.not != "" && strings.Contains(out.String(), c.not) {
			t.Errorf("%s: %q in\n%s", name, c.not, &out)
		}
	}
}

// chain serves blocks as a validator does: at most 20 headers at once, the highest first.
func chain(t *testing.T, txs []int) *validator {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			Params struct {
				Min int `json:"minHeight,string"`
				Max int `json:"maxHeight,string"`
			} `json:"params"`
		}
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		last := len(txs)
		if request.Params.Max > 0 {
			last = min(last, request.Params.Max)
		}
		var metas []string
		for h := last; h >= max(1, request.Params.Min, last-maxHeaders+1); h-- {
			metas = append(metas, fmt.Sprintf(`{"block_size":"400","header":{"height":"%d"},"num_txs":"%d"}`, h, txs[h-1]))
		}
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":0,"result":{"last_height":"%d","block_metas":[%s]}}`, len(txs), strings.Join(metas, ","))
	}))
	t.Cleanup(server.Close)
	return &validator{url: server.URL}
}

func TestCommittedTransactionsAreCountedFromBlocks(t *testing.T) {
	txs := make([]int, 47)
	total := 0
	for i := range txs {
		txs[i] = i * i
		total += txs[i]
	}
	network := validators{chain(t, txs), chain(t, txs)}
	for range 2 { // the second time there are no further blocks
		if got, _, err := network.settle(t.Context(), total); got != total || err != nil {
			t.Errorf("%d transactions, %v, want %d", got, err, total)
		}
	}
	if v := chain(t, nil); v.follow(t.Context()) != nil || v.height != 0 || v.txs != 0 {
		t.Errorf("a chain without blocks has height %d and %d transactions", v.height, v.txs)
	}
}

func TestVerdicts(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var batch []struct {
			Method string `json:"method"`
			Params struct {
				Tx []byte `json:"tx"`
			} `json:"params"`
		}
		if err := json.NewDecoder(r.Body).Decode(&batch); err != nil || len(batch) != 3 {
			t.Errorf("a batch of %d requests, %v", len(batch), err)
		}
		for _, request := range batch {
			if tx := request.Params.Tx; request.Method != "broadcast_tx_sync" || len(tx) != 250 || bytes.Count(tx, []byte("=")) != 1 || bytes.ContainsRune(tx, ':') {
				t.Errorf("%s %q", request.Method, tx)
			}
		}
		io.WriteString(w, `[{"id":0,"result":{"code":0,"log":""}},{"id":1,"result":{"code":2,"log":"odd"}},{"id":2,"error":{"code":-32603,"message":"Internal error","data":"mempool is full: number of txs 5000 (max: 5000)"}}]`)
	}))
	defer server.Close()
	txs := make([]*block.Tx, 3)
	for i := range txs {
		payload := make([]byte, 250)
		for k := range payload {
			payload[k] = byte(i + k) // all values
		}
		txs[i] = block.TxFields{Payload: payload}.WithSignature(block.Signature{})
	}
	out, err := validators{{url: server.URL}}.Deliver(t.Context(), 0, txs)
	if err != nil || out.Accepted != 1 || out.Refused != 2 || len(out.Reasons) != 2 || out.Reasons["mempool is full"] != txs[2] {
		t.Errorf("%+v, %v: want one accepted and two refused", out, err)
	}
}

func TestValidatorsGetSingleRequests(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"id":0,"result":{"code":0,"log":""}}`)
	}))
	defer server.Close()

	load := Options{Shape: "single"}.load(validators{{url: server.URL}})
	tx := block.TxFields{Payload: make([]byte, MinSize)}.WithSignature(block.Signature{})
	if out, err := load.Sender.Deliver(t.Context(), 0, []*block.Tx{tx, tx, tx}); err != nil || out.Accepted != 3 {
		t.Errorf("%+v, %v: want three accepted", out, err)
	}
}
