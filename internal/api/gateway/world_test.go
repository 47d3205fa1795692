package gateway_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// details has gas_wanted 200, gas_used 150, an event and the codespace sdk.
const details = "\x28\xc8\x01\x30\x96\x01\x3a\x10\x0a\x04send\x12\x08\x0a\x01k\x12\x01v\x18\x01\x42\x03sdk"

// codeRepeated is that of a payload which was executed before.
const codeRepeated = 32

// bank is an application that executes each payload only once, as one with sequence numbers does.
type bank struct {
	testapp.App
	executed map[string]uint64 // at which height
	refusing atomic.Bool       // every check fails
}

func (a *bank) Check(ctx context.Context, txs []*block.Tx) ([]app.Result, error) {
	list, err := a.App.Check(ctx, txs)
	for i := range list {
		list[i].Data, list[i].Details = []byte{0xab}, []byte(details)
		if a.refusing.Load() {
			list[i].Code = testapp.CodeRefused
		}
	}
	return list, err
}

func (a *bank) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	o, err := a.App.Execute(ctx, b)
	inBlock := map[string]bool{}
	for i := range o.Results {
		payload := string(b.Txs[i].Payload)
		if height := a.executed[payload]; inBlock[payload] || height > 0 && height < b.Height {
			o.Results[i] = app.Result{Code: codeRepeated}
		} else {
			a.executed[payload], inBlock[payload] = b.Height, true
		}
		o.Results[i].Details = []byte(details)
	}
	o.Details = []byte(details[6:24])
	return o, err
}

func (a *bank) Query(ctx context.Context, q app.Query) (app.Result, error) {
	r, err := a.App.Query(ctx, q)
	if q.Prove {
		r.Details = append([]byte("\x5a\x08\x0a\x06\x0a\x01t\x1a\x01p\x60"), byte(q.Height))
	}
	return r, err
}

// peer is a whole node on loopback, with a gateway.
type peer struct {
	*node.Node
	t    *testing.T
	cfg  node.Config
	app  *bank
	edit func(*http.Request) // optional
}

// startOrderer starts a new network.
func startOrderer(t *testing.T, change func(*genesis.Genesis, *node.Config)) *peer {
	t.Helper()
	cfg := node.Config{Key: sig.Generate(), Alone: true}
	id := genesis.PeerID(cfg.Key.Public())
	draft := genesis.Genesis{
		ChainID: "bank", Ordering: genesis.Ordering{Type: "solo", Orderer: id}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{id}, Threshold: 1},
	}
	if change != nil {
		change(&draft, &cfg)
	}
	var err error
	if cfg.Genesis, err = genesis.New(draft); err != nil {
		t.Fatal(err)
	}
	return startPeer(t, cfg)
}

func startPeer(t *testing.T, cfg node.Config) *peer {
	t.Helper()
	p := &peer{t: t, app: &bank{executed: map[string]uint64{}}}
	cfg.App, cfg.API, cfg.Gateway, cfg.Listen = p.app, "127.0.0.1:0", true, []string{"/ip4/127.0.0.1/tcp/0"}
	p.cfg = cfg
	p.start()
	return p
}

// join starts another peer of the network.
func (p *peer) join(dir string) *peer {
	return startPeer(p.t, node.Config{Genesis: p.cfg.Genesis, Key: sig.Generate(), Bootstrap: p.Addrs(), Dir: dir})
}

func (p *peer) start() {
	p.t.Helper()
	p.cfg.Logger = testkit.Logger(p.t, "the peer")
	n, err := node.New(p.cfg)
	if err != nil {
		p.t.Fatal(err)
	}
	p.Node = n
	go n.Run(context.Background())
	p.t.Cleanup(func() { n.Close() })
	testkit.WaitNoError(p.t, "the peer is ready", n.Ready)
}

// awaitHeight waits until the application has committed a block.
func (p *peer) awaitHeight(height uint64) {
	p.t.Helper()
	if _, _, err := p.Query(p.t.Context(), app.Query{}, height); err != nil {
		p.t.Fatal(err)
	}
}

// send sends a POST, or a GET if the body is empty.
func (p *peer) send(path, body string) (status int, answer []byte) {
	p.t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.APIAddr()+path, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	if req.Close = true; p.edit != nil {
		p.edit(req)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		p.t.Fatal(err)
	}
	defer res.Body.Close()
	if answer, err = io.ReadAll(res.Body); err != nil {
		p.t.Fatal(err)
	}
	return res.StatusCode, answer
}

// answer is an answer of JSON-RPC. Like CometBFT's clients, the types below refuse a number in place of a string, and the reverse.
type answer[T any] struct {
	JSONRPC string
	ID      int
	Result  T
	Error   struct {
		Code          int
		Message, Data string
	}
}

type txResult struct {
	Code                 uint32
	Data                 []byte
	Log, Info, Codespace string
	GasWanted            int64 `json:"gas_wanted,string"`
	GasUsed              int64 `json:"gas_used,string"`
	Events               []struct {
		Type       string
		Attributes []struct {
			Key, Value string
			Index      bool
		}
	}
}

type accepted struct {
	Code                       uint32
	Data, Log, Codespace, Hash string
}

type committed struct {
	CheckTx  txResult `json:"check_tx"`
	TxResult txResult `json:"tx_result"`
	Hash     string
	Height   uint64 `json:",string"`
}

type foundTx struct {
	Hash     string
	Height   uint64 `json:",string"`
	Index    uint32
	TxResult txResult `json:"tx_result"`
	Tx       []byte
}

type foundTxs struct {
	Txs   []foundTx
	Total int `json:"total_count,string"`
}

type object = map[string]any

func decode[T any](t *testing.T, text []byte) (v T) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&v); err != nil || !json.Valid(text) {
		t.Fatalf("%v in %s", err, text)
	}
	return v
}

func encodeCall(id int, method string, params any) string {
	text, _ := json.Marshal(object{"jsonrpc": "2.0", "id": id, "method": method, "params": params})
	return string(text)
}

// try calls a method, and returns its result or the reason of its error.
func try[T any](p *peer, method string, params any) (T, string) {
	p.t.Helper()
	status, text := p.send("/", encodeCall(7, method, params))
	if status != http.StatusOK {
		return *new(T), fmt.Sprintf("status %d: %s", status, text)
	}
	a := decode[answer[T]](p.t, text)
	if a.JSONRPC != "2.0" || a.ID != 7 {
		p.t.Fatalf("%s has the answer %s", method, text)
	}
	return a.Result, a.Error.Data
}

func call[T any](p *peer, method string, params any) T {
	p.t.Helper()
	result, problem := try[T](p, method, params)
	if problem != "" {
		p.t.Fatalf("%s with %v: %s", method, params, problem)
	}
	return result
}

func (p *peer) wantError(method string, params any, want string) {
	p.t.Helper()
	if result, problem := try[any](p, method, params); !strings.Contains(problem, want) {
		p.t.Errorf("%s with %.100v gives %.200v and the error %q, want %q", method, params, result, problem, want)
	}
}

func tx(payload string) object { return object{"tx": []byte(payload)} }

func hashOf(payload string) []byte {
	sum := sha256.Sum256([]byte(payload))
	return sum[:]
}

func (p *peer) commit(payload string) committed {
	p.t.Helper()
	return call[committed](p, "broadcast_tx_commit", tx(payload))
}

func (p *peer) find(payload string) foundTx {
	p.t.Helper()
	return call[foundTx](p, "tx", object{"hash": hashOf(payload), "prove": true})
}

// at returns the value at a path such as "block.header.height".
func at(v any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		o, _ := v.(object)
		v = o[name]
	}
	return v
}

func onDisk(t *testing.T) func(*genesis.Genesis, *node.Config) {
	return func(_ *genesis.Genesis, cfg *node.Config) { cfg.Dir, cfg.NewChain = t.TempDir(), true }
}

func batchOf(calls ...string) string { return "[" + strings.Join(calls, ",") + "]" }

func repeated(n int, call string) string { return strings.TrimSuffix(strings.Repeat(call+",", n), ",") }

// commitAll commits payloads in one batch, and returns the height of the block that has most of them.
func (p *peer) commitAll(n int, payload func(int) string) (fullest uint64) {
	var calls []string
	for i := range n {
		calls = append(calls, encodeCall(i, "broadcast_tx_commit", tx(payload(i))))
	}
	_, text := p.send("/", batchOf(calls...))
	counts := map[uint64]int{}
	for _, a := range decode[[]answer[committed]](p.t, text) {
		if counts[a.Result.Height]++; counts[a.Result.Height] > counts[fullest] {
			fullest = a.Result.Height
		}
	}
	p.t.Logf("transactions by height: %v", counts)
	return fullest
}
