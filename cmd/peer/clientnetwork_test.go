package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"testing"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// clientNetwork is a peer with an application. Its first block changes the rules.
type clientNetwork struct {
	api     string
	halted  string // the URL of a proxy that answers submissions like a halted peer
	keyFile string
	sender  string // its public key
	genesis *genesis.Genesis
}

func newClientNetwork(t *testing.T) *clientNetwork {
	orderer, key := sig.Generate(), sig.Generate()
	n := &clientNetwork{keyFile: filepath.Join(t.TempDir(), "client.key"), sender: key.Public().String()}
	if err := sig.CreateKey(n.keyFile, key); err != nil {
		t.Fatal(err)
	}
	n.genesis = testkit.Must(genesis.New(genesis.Genesis{
		ChainID:        "clients",
		Ordering:       genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(key.Public())}, Threshold: 1},
		Admission:      genesis.Admission{Type: "open"},
		Limits:         genesis.Limits{MaxLifetime: genesis.NewMaxLifetime},
	}))
	n.api = n.start(t, node.Config{Key: orderer}).APIAddr()
	peer(t, "chain", "propose", "--set", "max_block_txs=999", "--key", n.keyFile, "--submit", "--api", n.api).Want(t, cli.ExitOK)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.api})
	mux := http.NewServeMux()
	mux.Handle("/", testkit.BufferRequests(forward))
	mux.HandleFunc("POST /v1/txs", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"verdicts":[{"id":"","status":"refused","code":"halted","reason":"halted","retry":false,"height":0,"index":0}]}`)
	})
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)
	n.halted = proxy.URL
	return n
}

func (n *clientNetwork) start(t *testing.T, cfg node.Config) *node.Node {
	cfg.Genesis, cfg.Listen, cfg.API, cfg.App = n.genesis, []string{"/ip4/127.0.0.1/udp/0/quic-v1"}, "127.0.0.1:0", &register{values: map[string][]byte{}}
	cfg.Logger = testkit.Logger(t, "the node")
	started := testkit.Must(node.New(cfg))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- started.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return started
}

// register is an application in which KEY=VALUE sets a key, and returns its old value. It refuses payloads that end with "odd".
// The value "fail" fails in its block.
type register struct {
	height uint64
	values map[string][]byte
}

func (r *register) Info(context.Context, app.Network) (app.State, error) {
	return app.State{Height: r.height}, nil
}

func (r *register) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	results := make([]app.Result, len(txs))
	for i, t := range txs {
		if bytes.HasSuffix(t.Payload, []byte("odd")) {
			results[i] = app.Result{Code: 7, Log: "too odd"}
		}
	}
	return results, nil
}

func (r *register) Execute(_ context.Context, b app.Block) (o app.Outcome, _ error) {
	for _, t := range b.Txs {
		key, value, _ := bytes.Cut(t.Payload, []byte("="))
		if string(value) == "fail" {
			o.Results = append(o.Results, app.Result{Code: 2, Log: "failed"})
			continue
		}
		o.Results = append(o.Results, app.Result{Log: "set", Data: r.values[string(key)]})
		r.values[string(key)] = value
	}
	r.height = b.Height
	return o, nil
}

func (r *register) Commit(context.Context) error { return nil }

func (r *register) Query(_ context.Context, q app.Query) (app.Result, error) {
	return app.Result{Data: r.values[string(q.Data)]}, nil
}
