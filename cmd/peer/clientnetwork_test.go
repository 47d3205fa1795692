package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/api"
	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/access"
	"grapevine/node"
)

// clientNetwork has two peers with an application, and proxies with faults. Its first block changes the rules. The tests in other
// languages get it as JSON.
type clientNetwork struct {
	Plain    string   `json:"plain"`   // address of a peer's API
	Secured  string   `json:"secured"` // of the other peer, which needs CAFile and Token
	CAFile   string   `json:"ca_file"`
	OtherCA  string   `json:"other_ca"` // a file with the certificate of another peer, and BothCAs one with both
	BothCAs  string   `json:"both_cas"`
	Token    string   `json:"token"`
	Proxy    string   `json:"proxy"`     // a URL; append a slash and the name of a fault
	KeyFiles []string `json:"key_files"` // one key in several forms
	Sender   string   `json:"sender"`    // its public key

	genesis *genesis.Genesis
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newClientNetwork(t *testing.T) *clientNetwork {
	dir, orderer, key := t.TempDir(), sig.Generate(), sig.Generate()
	file := func(name string) string { return filepath.Join(dir, name) }
	n := &clientNetwork{CAFile: file("api.crt"), KeyFiles: []string{file("client.key"), file("client.pem")}, Sender: key.Public().String()}
	seed := key.Seed()
	clitest.Write(t, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(seed[:])))})), n.KeyFiles[1])
	if err := sig.CreateKey(n.KeyFiles[0], key); err != nil {
		t.Fatal(err)
	}
	n.genesis = must(genesis.New(genesis.Genesis{
		ChainID:        "clients",
		Ordering:       genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(key.Public())}, Threshold: 1},
		Admission:      genesis.Admission{Type: "open"},
		Limits:         genesis.Limits{MaxLifetime: genesis.NewMaxLifetime},
	}))
	must(access.CreateCertificate(n.CAFile, file("api.key"), access.Subject{Name: "peer", Hosts: []string{"127.0.0.1"}, Days: 1}))
	n.OtherCA, n.BothCAs = file("other.crt"), file("both.crt")
	must(access.CreateCertificate(n.OtherCA, file("other.key"), access.Subject{Name: "other", Hosts: []string{"127.0.0.1"}, Days: 1}))
	clitest.Write(t, clitest.Read(t, n.OtherCA)+clitest.Read(t, n.CAFile), n.BothCAs)
	n.Token = must(api.CreateToken(file("api.tokens"), "client", "submit"))
	first := n.start(t, node.Config{Key: orderer})
	second := n.start(t, node.Config{
		Key: sig.Generate(), Bootstrap: first.Addrs(), APIAccess: api.Access{CertFile: n.CAFile, KeyFile: file("api.key"), TokenFile: file("api.tokens")},
	})
	n.Plain, n.Secured = first.APIAddr(), second.APIAddr()
	peer(t, "chain", "propose", "--set", "max_block_txs=999", "--key", n.KeyFiles[0], "--submit", "--api", n.Plain).Want(t, cli.ExitOK)
	proxy := httptest.NewServer(http.HandlerFunc(n.serveFault))
	t.Cleanup(proxy.Close)
	n.Proxy = proxy.URL
	return n
}

func (n *clientNetwork) start(t *testing.T, cfg node.Config) *node.Node {
	cfg.Genesis, cfg.Listen, cfg.API, cfg.App = n.genesis, []string{"/ip4/127.0.0.1/udp/0/quic-v1"}, "127.0.0.1:0", &register{values: map[string][]byte{}}
	started := must(node.New(cfg))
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

// fakeVerdicts has the faults that answer a submission themselves.
var fakeVerdicts = map[string]string{
	"swallows":     `"status":"accepted","height":0`,
	"busy":         `"status":"refused","code":"busy","reason":"busy","retry":true`,
	"halted":       `"status":"refused","code":"halted","reason":"halted","retry":false`,
	"expired":      `"status":"refused","code":"expired","reason":"expired","retry":false`,
	"undetermined": `"status":"refused","code":"undetermined","reason":"undetermined","retry":false`,
}

// serveFault is a proxy of the first peer. The first part of the path names its fault.
func (n *clientNetwork) serveFault(w http.ResponseWriter, r *http.Request) {
	fault, path, _ := strings.Cut(strings.TrimPrefix(r.URL.RequestURI(), "/"), "/")
	isSubmit, isStream := path == "v1/txs", strings.Contains(path, "from=")
	switch {
	case fault == "down":
		panic(http.ErrAbortHandler)
	case fault == "no-peer", isSubmit && fault == "no-verdict": // another service, or the default page of a gateway
		io.WriteString(w, "{}")
		return
	case isSubmit && fakeVerdicts[fault] != "":
		fmt.Fprintf(w, `{"verdicts":[{%s}]}`, fakeVerdicts[fault])
		return
	case isStream && fault == "pruned":
		http.Error(w, `{"code":"not_found","message":"block 1 is no longer held: the lowest is 99"}`, http.StatusNotFound)
		return
	case isStream && fault == "silent":
		<-r.Context().Done()
		return
	case path == "v1/query" && fault == "query-panics":
		http.Error(w, `{"code":"aborted","message":"Query panics"}`, http.StatusConflict)
		return
	case path == "v1/query" && fault == "echo-height":
		var query map[string]any
		json.NewDecoder(r.Body).Decode(&query)
		fmt.Fprintf(w, `{"code":0,"log":"%v","data":"","height":0}`, query["min_height"])
		return
	}
	res, err := http.DefaultClient.Do(must(http.NewRequestWithContext(r.Context(), r.Method, "http://"+n.Plain+"/"+path, bytes.NewReader(must(io.ReadAll(r.Body))))))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer res.Body.Close()
	line, _ := bufio.NewReader(res.Body).ReadString('\n') // so a stream ends after one line
	switch {
	case isSubmit && fault == "loses-answer":
		panic(http.ErrAbortHandler)
	case isSubmit && fault == "no-result":
		line = strings.NewReplacer(`"result":`, `"other":`, `"executed"`, `"unknown"`).Replace(line)
	case isStream && fault == "forked":
		line = regexp.MustCompile(`"block_id":"\w+"`).ReplaceAllString(line, `"block_id":"`+block.ID{1}.String()+`"`)
	case fault == "foreign":
		line = strings.ReplaceAll(line, n.genesis.ID().String(), block.ID{1}.String())
	}
	w.WriteHeader(res.StatusCode)
	io.WriteString(w, line)
}
