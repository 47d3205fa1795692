package gateway_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

func wantFields(t *testing.T, v any, want object) {
	t.Helper()
	for path, value := range want {
		if got := at(v, path); !reflect.DeepEqual(got, value) {
			t.Errorf("%s is %#v, want %#v", path, got, value)
		}
	}
}

func TestAnswersHaveTheFormsOfCometBFT(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, nil)
	wantFields(t, call[object](p, "status", nil), object{"sync_info.latest_block_height": "0", "sync_info.latest_app_hash": fmt.Sprintf("%X", hashOf(""))})
	first, sum := p.commit("a"), fmt.Sprintf("%X", hashOf("a"))
	if got, want := fmt.Sprint(first), fmt.Sprintf("{{0 [171]   sdk 200 150 [{send [{k v true}]}]} {0 [97]   sdk 200 150 [{send [{k v true}]}]} %s 1}", sum); got != want {
		t.Errorf("the commit gives\n%s, want\n%s", got, want)
	}
	want := foundTx{sum, 1, 0, first.TxResult, []byte("a")}
	search := call[foundTxs](p, "tx_search", object{"query": "tx.hash='" + sum + "'", "page": "1"})
	if got := p.find("a"); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(search, foundTxs{[]foundTx{want}, 1}) {
		t.Errorf("tx gives %v, and tx_search %v, want %v", got, search, want)
	}
	hash1, id1 := p.app.State().Hash, strings.ToUpper(p.Tip().ID.String())
	if got := p.commit("fail"); got.TxResult.Code != testapp.CodeFailed || got.Height != 2 {
		t.Errorf("a failing transaction gives %v", got)
	}
	if got := p.commit("refuse"); got.CheckTx.Code != testapp.CodeRefused || got.CheckTx.Codespace != "sdk" || got.Height != 0 {
		t.Errorf("a refused transaction gives %v", got)
	}
	if got := call[accepted](p, "broadcast_tx_sync", tx("refuse")); got != (accepted{testapp.CodeRefused, "AB", "as asked", "sdk", fmt.Sprintf("%X", hashOf("refuse"))}) {
		t.Errorf("a refused transaction gives %v", got)
	}
	id2, parent := strings.ToUpper(p.Tip().ID.String()), object{"hash": id1, "parts": object{"total": 1.0, "hash": id1}}
	wantFields(t, call[object](p, "block", object{"height": nil}), object{
		"block_id.hash": id2, "block.header.height": "2", "block.header.chain_id": "bank", "block.header.app_hash": fmt.Sprintf("%X", hash1),
		"block.header.time": time.Unix(0, p.Tip().TimeNano).UTC().Format(time.RFC3339Nano), "block.header.last_block_id": parent,
		"block.last_commit.block_id": parent, "block.last_commit.height": "1", "block.data.txs": []any{"ZmFpbA=="},
	})
	wantFields(t, call[object](p, "status", object{}), object{
		"node_info.network": "bank", "node_info.version": "0.38.0+grapevine", "validator_info.voting_power": "1", "sync_info.catching_up": false,
		"sync_info.latest_block_height": "2", "sync_info.latest_block_hash": id2, "sync_info.earliest_block_hash": id1,
	})
	results := call[object](p, "block_results", []any{"1"})
	wantFields(t, results, object{"height": "1", "app_hash": base64.StdEncoding.EncodeToString(hash1)})
	if txs := results["txs_results"].([]any); len(txs) != 1 || at(txs[0], "gas_used") != "150" || !reflect.DeepEqual(at(txs[0], "events"), results["finalize_block_events"]) {
		t.Errorf("the results are %v", results)
	}
	wantFields(t, call[object](p, "abci_info", nil), object{"response.last_block_height": "2"})
	wantFields(t, call[object](p, "abci_query", object{"path": "/p", "data": "6B", "height": "0"}), object{"response.log": "/pk", "response.height": "2"})
	wantFields(t, call[object](p, "abci_query", object{"height": "1", "prove": true}), object{
		"response.height": "1", "response.proofOps.ops": []any{object{"type": "t", "key": "", "data": "cA=="}},
	})
	call[struct{}](p, "health", nil)

	if _, text := p.send(`/broadcast_tx_commit?tx=%22b%22`, ""); string(decode[answer[committed]](t, text).Result.TxResult.Data) != "b" {
		t.Errorf("a URI gives %s", text)
	}
	p.edit = func(r *http.Request) { r.Header.Set("Content-Type", "application/x-www-form-urlencoded") }
	if _, text := p.send("/tx", "hash=0x"+sum); !reflect.DeepEqual(decode[answer[foundTx]](t, text).Result, want) {
		t.Errorf("a form gives %s", text)
	}
}

func TestErrorsSayWhatIsWrong(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, func(g *genesis.Genesis, _ *node.Config) { g.Limits.MaxTxBytes = 2000 })
	p.commit("a")
	p.commit("b")
	p.wantError("validators", nil, `the method "validators" is unsupported`)
	p.wantError("tx_search", object{"query": "message.sender='a'"}, "is unsupported: want tx.hash=")
	p.wantError("tx_search", object{"query": "tx.height=1 AND a.b=2"}, "is unsupported")
	p.wantError("tx_search", object{"query": "tx.height=1", "page": "9223372036854775807"}, "want 1 to 1")
	p.wantError("abci_query", object{"height": "1"}, "is unsupported by this application")
	p.wantError("abci_query", object{"data": strings.Repeat("00", 20_000)}, "want at most 18384, which is the network's max_tx_bytes")
	p.wantError("block", object{"height": "3"}, "must be less than or equal to the current blockchain height 2")
	p.wantError("tx", object{"hash": hashOf("c")}, fmt.Sprintf("tx (%X) not found", hashOf("c")))
	p.wantError("tx", nil, "the hash has 0 bytes")
	p.wantError("broadcast_tx_sync", nil, "tx is missing")
	large := call[accepted](p, "broadcast_tx_sync", tx(strings.Repeat("a", 2000)))
	if large.Code != 21 || large.Codespace != "sdk" || !strings.Contains(large.Log, "limit is 2000 (max_tx_bytes)") {
		t.Errorf("a transaction that is too large gives %+v", large)
	}
	for _, query := range []string{"tx.height=3", fmt.Sprintf("tx.hash='%x'", hashOf("c"))} {
		if got := call[foundTxs](p, "tx_search", object{"query": query}); got.Txs == nil || got.Total != 0 {
			t.Errorf("%s finds %v", query, got)
		}
	}
	for path, want := range map[string]int{"/websocket": 404, "/block?height=x": 400, "/block?height=3": 500, "/v1/status": 200, "/": 200, "/healthz": 200} {
		if status, text := p.send(path, ""); status != want {
			t.Errorf("%s gives %d, want %d: %s", path, status, want, text)
		}
	}
	p.app.Kill()
	testkit.Wait(p.t, "the peer is not ready", func() bool { return p.Ready() != nil })
	for _, method := range []string{"health", "tx", "abci_query", "broadcast_tx_sync"} {
		p.wantError(method, object{"hash": hashOf("c"), "tx": []byte("c")}, "the application does not work")
	}
	wantFields(t, call[object](p, "status", nil), object{"sync_info.catching_up": true})
}

func TestTransactionsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, nil).join("")
	var sent, batch []string
	for i := range 150 {
		if sent = append(sent, fmt.Sprint("tx ", i)); i < 50 {
			call[accepted](p, "broadcast_tx_async", tx(sent[i]))
		} else {
			batch = append(batch, encodeCall(i, "broadcast_tx_sync", tx(sent[i])))
		}
	}
	batch = append(batch, encodeCall(150, "broadcast_tx_sync", tx(sent[149])), encodeCall(151, "nothing", nil), encodeCall(152, "broadcast_tx_commit", tx("last")))
	_, text := p.send("/", "["+strings.Join(batch, ",")+"]")
	answers := decode[[]answer[object]](t, text)
	for i, a := range answers {
		if want := map[int]int{150: -32603, 151: -32601}[a.ID]; a.ID != 50+i || a.Error.Code != want || len(answers) != len(batch) {
			t.Fatalf("answer %d of %d is %v", i, len(answers), a)
		}
	}
	var got []string
	for height, last := uint64(1), p.find("last").Height; height <= last; height++ {
		var inBlock []string
		for page, total := 1, 1; len(inBlock) < total; page++ {
			found := call[foundTxs](p, "tx_search", []any{fmt.Sprint("tx.height = ", height), false, page, "7", "desc"})
			for _, f := range found.Txs {
				if inBlock = slices.Insert(inBlock, 0, string(f.Tx)); int(f.Index) != found.Total-len(inBlock) {
					t.Errorf("%s has the index %d", f.Tx, f.Index)
				}
			}
			total = found.Total
		}
		got = append(got, inBlock...)
	}
	if !slices.Equal(got, append(sent, "last")) {
		t.Errorf("the order is %q", got)
	}
}

func TestDuplicateHidesNoExecution(t *testing.T) {
	t.Parallel()
	a := startOrderer(t, nil)
	b := a.join("")
	first, failed := a.commit("once"), a.commit("fail")
	a.wantError("broadcast_tx_sync", tx("once"), "tx already exists in cache")
	b.awaitHeight(failed.Height)
	if again := []committed{b.commit("once"), a.commit("fail")}; again[0].TxResult.Code != codeRepeated || again[1].TxResult.Code != codeRepeated {
		t.Errorf("the duplicates give %v", again)
	}
	b.awaitHeight(a.Tip().Height)
	for _, p := range []*peer{a, b} {
		if once, fail := p.find("once"), p.find("fail"); once.Height != first.Height || once.TxResult.Code != 0 || fail.Height != failed.Height {
			t.Errorf("the transactions are %v and %v", once, fail)
		}
	}
	// The other peer's copy is committed while this one's is checked.
	b.app.SetHook(func(_ context.Context, point string, _ uint64) error {
		if point == "Check" {
			b.app.SetHook(nil)
			copied := a.NewTx(sig.Generate(), []byte("raced"))
			a.Submit(t.Context(), []*block.Tx{copied})
			a.Result(t.Context(), copied)
		}
		return nil
	})
	if got := b.commit("raced"); got.TxResult.Code != 0 || got.Height != a.find("raced").Height {
		t.Errorf("a commit through two peers gives %v", got)
	}
}

func TestTransactionsAreFoundAfterRestartsAndRepairs(t *testing.T) {
	t.Parallel()
	a := startOrderer(t, nil)
	dir := t.TempDir()
	b := a.join(dir)
	for _, payload := range []string{"1", "2", "3"} {
		b.awaitHeight(a.commit(payload).Height)
	}
	key, _ := os.ReadFile(filepath.Join(dir, homefile.GatewayKey))
	restart := func(remove string) {
		b.Close()
		if err := os.RemoveAll(filepath.Join(dir, remove)); err != nil {
			t.Fatal(err)
		}
		b.start()
		b.awaitHeight(3)
	}
	for _, remove := range []string{"nothing", homefile.GatewayIndex} {
		if restart(remove); b.find("1").Height != 1 || b.find("3").Height != 3 {
			t.Errorf("without %s, the transactions are elsewhere", remove)
		}
	}
	b.Close()
	os.RemoveAll(filepath.Join(dir, homefile.GatewayIndex))
	restart(homefile.Results) // the node adopts the application's state
	b.wantError("tx", object{"hash": hashOf("1")}, "lacks blocks or results below height 4")
	b.Close()
	b.app.Restart(0)
	restart(homefile.Results)
	if got := b.find("1"); got.Height != 1 {
		t.Errorf("after a replay the transaction is %v", got)
	}
	testkit.Wait(a.t, "block 1 is pruned", func() bool { // a ledger on disk would delete only whole files
		a.PruneNow(ledger.Keep{Blocks: 2})
		_, problem := try[any](a, "tx", object{"hash": hashOf("1")})
		return strings.Contains(problem, "lacks blocks or results below height 2")
	})
	a.wantError("block", object{"height": 1}, "lowest height is 2")
	if now, _ := os.ReadFile(filepath.Join(dir, homefile.GatewayKey)); a.find("2").Height != 2 || len(key) == 0 || string(now) != string(key) {
		t.Error("the key or the place of a transaction has changed")
	}
}

func TestGatewayObeysTokensAndWriters(t *testing.T) {
	t.Parallel()
	dir, writer := t.TempDir(), sig.Generate()
	tokens := map[string]string{}
	for _, scope := range []string{"read", "submit"} {
		var err error
		if tokens[scope], err = api.CreateToken(filepath.Join(dir, "tokens"), scope, scope); err != nil {
			t.Fatal(err)
		}
	}
	keyFile := filepath.Join(dir, homefile.GatewayKey)
	a := startOrderer(t, func(g *genesis.Genesis, _ *node.Config) { g.Writers = []string{genesis.PeerID(writer.Public())} })
	a.wantError("broadcast_tx_sync", tx("a"), "--add-writer 12D3")
	if err := sig.CreateKey(keyFile, writer); err != nil {
		t.Fatal(err)
	}
	p := startPeer(t, node.Config{Genesis: a.cfg.Genesis, Key: sig.Generate(), Bootstrap: a.Addrs(), Dir: dir, APIAccess: api.Access{TokenFile: "tokens"}})
	p.wantError("status", nil, "status 401")
	for _, body := range []string{"", "a=b"} {
		if status, _ := p.send("/status", body); status != http.StatusUnauthorized {
			t.Errorf("a URI without a token has the status %d", status)
		}
	}
	p.edit = func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+tokens["read"]) }
	call[object](p, "status", nil)
	for _, method := range []string{"broadcast_tx_async", "broadcast_tx_sync", "broadcast_tx_commit"} {
		p.wantError(method, tx("a"), "needs the scope submit")
		if _, text := p.send("/"+method+"?tx=0x61", ""); !strings.Contains(string(text), "needs the scope submit") {
			t.Errorf("%s by URI gives %s", method, text)
		}
	}
	p.edit = func(r *http.Request) {
		r.SetBasicAuth("token", tokens["submit"])
		r.Header.Set("User-Agent", "Mozilla/5.0")
	}
	if _, text := p.send("/broadcast_tx_sync?tx=0x61", ""); !strings.Contains(string(text), "broadcast by POST") {
		t.Errorf("a browser's GET gives %s", text)
	}
	if status, _ := p.send("/v1/status", ""); status != http.StatusUnauthorized {
		t.Errorf("outside the gateway a password has the status %d", status)
	}
	if b, err := p.Block(p.commit("b").Height); err != nil || b.Height != 1 || len(b.Txs) != 1 || b.Txs[0].Sender != writer.Public() {
		t.Errorf("the block is %v, %v", b, err)
	}
	if status, text := p.send("/", encodeCall(1, "broadcast_tx_sync", tx(strings.Repeat("a", 5<<20)))); status != http.StatusTooManyRequests {
		t.Errorf("a large request has the status %d: %.200s", status, text)
	}

	p.Close()
	os.Remove(keyFile)
	sig.CreateKey(keyFile, p.cfg.Key)
	if _, err := node.New(p.cfg); !strings.Contains(fmt.Sprint(err), "has the peer's key") {
		t.Errorf("with the peer's key, the start gives %v", err)
	}
	p.cfg.Gateway, p.edit = false, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+tokens["read"]) }
	p.start()
	p.wantError("status", nil, "status 404")
}
