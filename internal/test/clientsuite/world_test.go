package clientsuite

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"grapevine/api"
	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/api/access"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

// tunnelledHost is a name that only the proxy of HTTPS_PROXY knows.
const tunnelledHost = "peer.invalid"

// exemptHost is in NO_PROXY. It leads to the listeners on loopback, but clients do not take it for a loopback address.
const exemptHost = "0.0.0.0"

// world has what the cases share. The first block of each network changes the rules.
type world struct {
	dir     string
	key     sig.Key // of the clients, and of the administrator
	plain   *peer   // the orderer
	secured *peer
	foreign *peer // the orderer of another network
}

// peer is a running node.
type peer struct {
	*node.Node
	cfg   node.Config
	token string // "": it has neither tokens nor TLS
	stop  func()
}

func newWorld(t *testing.T) *world {
	w := &world{dir: t.TempDir(), key: sig.Generate()}
	for name, hosts := range map[string][]string{"peer": {"127.0.0.1", tunnelledHost, exemptHost}, "other": {"127.0.0.1"}, "misnamed": {"other.invalid"}} {
		testkit.Must(access.CreateCertificate(w.path(name+".crt"), w.path(name+".key"), access.Subject{Name: name, Hosts: hosts, Days: 1}))
	}
	seed := w.key.Seed()
	der := testkit.Must(x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(seed[:])))
	if err := errors.Join(
		sig.CreateKey(w.path("client.key"), w.key),
		os.WriteFile(w.path("client.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600),
		os.WriteFile(w.path("empty.crt"), nil, 0o600),
		os.WriteFile(w.path("both.crt"), append(testkit.Must(os.ReadFile(w.path("other.crt"))), testkit.Must(os.ReadFile(w.path("peer.crt")))...), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	w.plain, w.foreign = w.startNetwork(t, "ours"), w.startNetwork(t, "theirs")
	w.secured = w.startPeer(t, "peer")
	return w
}

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

func (w *world) startNetwork(t *testing.T, chainID string) *peer {
	orderer := sig.Generate()
	p := start(t, node.Config{Key: orderer, Genesis: testkit.Must(genesis.New(genesis.Genesis{
		ChainID:        chainID,
		Ordering:       genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(w.key.Public())}, Threshold: 1},
		Admission:      genesis.Admission{Type: "open"},
		Limits:         genesis.Limits{MaxLifetime: genesis.NewMaxLifetime, MaxTxBytes: 1 << 20},
	}))})
	change := chain.SignedChange{Change: chain.Change{Rules: p.Rules(1).Number, Steps: []chain.Step{{Action: chain.SetMaxBlockTxs, Value: 999}}}}
	change.Sign(w.key, p.network())
	testkit.Must(p.Submit(t.Context(), []*block.Tx{change.Tx(w.key, p.network())}))
	if _, _, err := p.Query(patient(t), app.Query{}, 1); err != nil { // it waits for the block
		t.Fatal(err)
	}
	return p
}

// startPeer starts a member of the first network. With the name of a certificate it has TLS and a token.
func (w *world) startPeer(t *testing.T, certificate string) *peer {
	cfg, token := node.Config{Key: sig.Generate(), Genesis: w.plain.cfg.Genesis, Bootstrap: w.plain.Addrs()}, ""
	if certificate != "" {
		cfg.APIAccess = api.Access{CertFile: w.path(certificate + ".crt"), KeyFile: w.path(certificate + ".key"), TokenFile: filepath.Join(t.TempDir(), "tokens")}
		token = testkit.Must(api.CreateToken(cfg.APIAccess.TokenFile, "client", "submit"))
	}
	p := start(t, cfg)
	p.token = token
	return p
}

// startPruned starts a member of the first network that has only the last block. An application would retain the others.
func (w *world) startPruned(t *testing.T, height uint64) *peer {
	p := launch(t, node.Config{Key: sig.Generate(), Genesis: w.plain.cfg.Genesis, Bootstrap: w.plain.Addrs()})
	testkit.Wait(t, "the member has the chain", func() bool { return p.Tip().Height == height })
	testkit.NoError(t, p.PruneNow(ledger.Keep{Blocks: 1}))
	return p
}

func start(t *testing.T, cfg node.Config) *peer {
	cfg.App = &register{values: map[string][]byte{}}
	return launch(t, cfg)
}

func launch(t *testing.T, cfg node.Config) *peer {
	cfg.Listen, cfg.API = []string{"/ip4/127.0.0.1/udp/0/quic-v1"}, "127.0.0.1:0"
	cfg.Logger = testkit.Logger(t, "the node")
	p := &peer{Node: testkit.Must(node.New(cfg)), cfg: cfg}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(p.stop)
	return p
}

func (p *peer) network() block.ID { return p.cfg.Genesis.ID() }

// commit commits a payload without a client, and returns its place.
func (p *peer) commit(t *testing.T, key sig.Key, payload string) cursor {
	tx := p.NewTx(key, []byte(payload))
	testkit.WaitNoError(t, "the peer takes the payload", func() error { // on a slow machine it may be busy
		return testkit.Must(p.Submit(t.Context(), []*block.Tx{tx}))[0].Err
	})
	_, height, err := p.Result(patient(t), tx)
	if err != nil {
		t.Fatal(err)
	}
	return cursor{height, p.indexOf(tx.ID(), height)}
}

// indexOf returns the index of a transaction in the block at a height, or -1.
func (p *peer) indexOf(id block.ID, height uint64) int {
	b, err := p.Block(height)
	if err != nil {
		return -1
	}
	return slices.IndexFunc(b.Txs, func(t *block.Tx) bool { return t.ID() == id })
}

// copies returns the transactions in the chain whose payloads set a key.
func (p *peer) copies(key string) []block.ID {
	r := p.cfg.App.(*register)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.writes[key]
}

// register is an application in which KEY=VALUE sets a key. It refuses the value "odd".
// The value "fail" fails in its block.
type register struct {
	mu     sync.Mutex
	height uint64
	values map[string][]byte
	writes map[string][]block.ID
}

func (r *register) Info(context.Context, app.Network) (app.State, error) {
	return app.State{Height: r.height}, nil
}

func (r *register) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	results := make([]app.Result, len(txs))
	for i, t := range txs {
		if bytes.HasSuffix(t.Payload, []byte("=odd")) {
			results[i] = app.Result{Code: 7, Log: "too odd"}
		}
	}
	return results, nil
}

func (r *register) Execute(_ context.Context, b app.Block) (o app.Outcome, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.writes == nil {
		r.writes = map[string][]block.ID{}
	}
	for _, t := range b.Txs {
		key, value, _ := bytes.Cut(t.Payload, []byte("="))
		if string(value) == "fail" {
			o.Results = append(o.Results, app.Result{Code: 2, Log: "failed"})
			continue
		}
		o.Results = append(o.Results, app.Result{Log: "set"})
		r.values[string(key)], r.writes[string(key)] = value, append(r.writes[string(key)], t.ID())
	}
	r.height = b.Height
	return o, nil
}

func (r *register) Commit(context.Context) error { return nil }

func (r *register) Query(_ context.Context, q app.Query) (app.Result, error) {
	return app.Result{Data: r.values[string(q.Data)]}, nil
}
