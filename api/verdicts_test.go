package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
)

// Every refusal has a code, and says whether to retry.
func TestRefusalsHaveCodes(t *testing.T) {
	reasons := []error{mempool.ErrBusy, errors.New("busy people are refused"), fmt.Errorf("it is %w", refusal.UnknownBelow(7))}
	w := newWorld(t, func(c *Config) {
		c.Submit = func(context.Context, []*block.Tx) (verdicts []mempool.Verdict, _ error) {
			for _, err := range reasons {
				verdicts = append(verdicts, mempool.Verdict{Status: mempool.Refused, Err: err})
			}
			return verdicts, nil
		}
	})
	c := Dial(w.server.Addr())
	defer c.Close()
	verdicts, err := c.Submit(t.Context(), w.tx("a"), w.tx("b"), w.tx("c"))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"busy true 0", "rejected false 0", "undetermined false 7"} {
		if v := verdicts[i]; fmt.Sprint(v.Code, " ", v.Retry, " ", v.KnownFrom) != want {
			t.Errorf("the verdict is %v, want %s", v, want)
		}
	}
	status, body := w.post("/v1/txs", `{"txs":["AAAA"]}`)
	w.want("bytes that are no transaction", status, body, http.StatusOK, `"code":"malformed"`, `"retry":false`)
}

// A node that lacks old blocks calls a transaction committed as long as its index has it, and otherwise says from which height on it knows.
func TestLookupsWithoutOldBlocks(t *testing.T) {
	w := newWorld(t, nil)
	g, err := genesis.New(genesis.Genesis{
		ChainID: "pruned", Ordering: w.cfg.Genesis.Ordering, Admission: w.cfg.Genesis.Admission,
		Administrators: genesis.Administrators{Keys: []string{w.cfg.Genesis.Ordering.Orderer}, Threshold: 1},
	})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	open := func(m *ledger.Memory) *ledger.Ledger {
		l, err := ledger.Open(ledger.Config{Genesis: g, Memory: m})
		must(err)
		t.Cleanup(func() { l.Close() })
		return l
	}
	disk := ledger.NewMemory()
	pruned, joined := open(disk), open(nil)
	var first *block.Block
	for range 3 {
		txs := []*block.Tx{w.sender.SignTx(g.ID(), block.TxFields{Nonce: pruned.Tip().Height, Expiry: 9})}
		b := block.New(w.orderer.SignHeader(pruned.State().Draft(1, w.orderer.Public(), txs)), txs)
		if must(pruned.Append(b)); first == nil {
			first = b
		}
	}
	snapshot, err := pruned.Snapshot(3)
	must(err)
	state, err := chain.AtGenesis(g).Join(snapshot)
	must(err)
	must(joined.Install(snapshot, state))
	must(pruned.PruneTo(ledger.Keep{Blocks: 1}, time.Now(), math.MaxUint64))
	must(pruned.Close())
	pruned = open(disk) // without its cache of blocks

	id := first.Txs[0].ID().String()
	w = newWorld(t, func(c *Config) { c.Genesis, c.Ledger = g, pruned })
	status, body := w.get("/v1/txs/" + id)
	if w.want("a pruned block", status, body, http.StatusOK, `"status":"committed"`, `"height":1`); strings.Contains(body, "payload") {
		t.Errorf("the block was not pruned: %s", body)
	}
	status, body = w.get("/v1/txs/" + block.ID{1}.String())
	w.want("a whole index", status, body, http.StatusNotFound, `"status":"unknown"`, `"known_from":1`, `"known_to":3`)

	w = newWorld(t, func(c *Config) { c.Genesis, c.Ledger = g, joined })
	status, body = w.get("/v1/txs/" + id)
	w.want("no index", status, body, http.StatusNotFound, `"status":"undetermined"`, `"known_from":4`)
	for _, path := range []string{"txs/" + id, "txs/" + id[:8], "txs/" + id + "/proof", "blocks/" + first.ID().String()} {
		status, body = w.get("/v1/" + path)
		w.want(path, status, body, http.StatusNotFound, "not known below height 4")
	}
}

// earlierRelease answers as nodes did before there were codes.
type earlierRelease struct {
	apipbconnect.UnimplementedNodeHandler
	reasons []string
}

func (e earlierRelease) SubmitTxs(context.Context, *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	res := &apipb.SubmitTxsResponse{}
	for _, reason := range e.reasons {
		res.Verdicts = append(res.Verdicts, &apipb.TxVerdict{Status: StatusRefused, Reason: reason})
	}
	return connect.NewResponse(res), nil
}

func (earlierRelease) GetTxProof(context.Context, *connect.Request[apipb.GetTxProofRequest]) (*connect.Response[apipb.GetTxProofResponse], error) {
	return nil, connect.NewError(connect.CodeUnimplemented, errors.New("no method /grapevine.v1.Node/GetTxProof: there are /grapevine.v1.Node/SubmitTxs, /grapevine.v1.Node/GetTx"))
}

// The client knows the temporary refusals of earlier releases, does not trust their "expired", and explains a missing method.
func TestClientOfAnEarlierRelease(t *testing.T) {
	node := earlierRelease{reasons: []string{
		"busy: the network takes 100 bytes a second", "transaction 01020304: the pool is full: 5 transactions are pending",
		"transaction 01020304: the sender has too many transactions in the pool: 5", "transaction 01020304: expiry too far ahead: 5",
		"transaction 01020304: expired: expiry height 27 is below 111",
	}}
	_, handler := apipbconnect.NewNodeHandler(node)
	server := httptest.NewServer(handler)
	defer server.Close()
	c := Dial(server.URL)
	defer c.Close()
	tx := block.TxFields{Expiry: 1}.WithSignature(block.Signature{})
	verdicts, err := c.Submit(t.Context(), tx, tx, tx, tx, tx)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"busy", "pool_full", "sender_full", "expiry_too_far", ""} {
		if v := verdicts[i]; v.Code != want || v.Retry != (want != "") {
			t.Errorf("the verdict is %v, want the code %q", v, want)
		}
	}
	_, err = c.TxProof(t.Context(), tx.ID().String())
	if connect.CodeOf(err) != connect.CodeUnimplemented || !strings.Contains(err.Error(), "is older") || strings.Contains(err.Error(), "SubmitTxs") {
		t.Errorf("the error for a missing method is %v", err)
	}
}
