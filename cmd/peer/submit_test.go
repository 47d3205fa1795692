package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"grapevine/api"
	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/cmd/peer/internal/submit"
	"grapevine/genesis"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/traffic"
)

// desk is the API of a node without peers. It refuses transactions whose payload begins with "odd", commits others at
// once, and never commits those that begin with "late".
type desk struct {
	addr   string
	key    sig.Key // the orderer's
	ledger *ledger.Ledger

	mu    sync.Mutex
	seen  []string // payloads
	hurry bool     // each request makes the chain grow beyond the expiry of its transactions
}

func newDesk(t *testing.T) *desk {
	t.Helper()
	d := &desk{key: sig.NewKey([32]byte{1})}
	g, err := genesis.New(genesis.Genesis{
		ChainID:   "desk",
		Ordering:  genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(d.key.Public())},
		Admission: genesis.Admission{Type: "open"},
		Limits:    genesis.Limits{MaxTxBytes: 1000, MaxLifetime: 10},
	})
	if err != nil {
		t.Fatal(err)
	}
	if d.ledger, err = ledger.Open(ledger.Config{Genesis: g}); err != nil {
		t.Fatal(err)
	}
	pool, err := mempool.Open(mempool.Config{Genesis: g.ID(), Limits: g.BlockLimits()})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d.addr = l.Addr().String()
	s, err := api.Listen(api.Config{Listener: l, Genesis: g, Ledger: d.ledger, Pool: pool,
		Submit: func(_ context.Context, txs []*block.Tx) ([]mempool.Verdict, error) { return d.take(g, txs) }})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
		pool.Close()
		d.ledger.Close()
	})
	return d
}

func (d *desk) take(g *genesis.Genesis, txs []*block.Tx) ([]mempool.Verdict, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	verdicts := make([]mempool.Verdict, len(txs))
	var ordered []*block.Tx
	for i, t := range txs {
		payload := string(t.Payload)
		d.seen = append(d.seen, payload)
		verdicts[i].Status = mempool.Accepted
		switch {
		case strings.HasPrefix(payload, "odd:"):
			verdicts[i] = mempool.Verdict{Status: mempool.Refused, Err: &app.Refusal{Result: app.Result{Code: 1, Log: payload + "\nforged"}}}
		case strings.HasPrefix(payload, "odd"):
			verdicts[i] = mempool.Verdict{Status: mempool.Refused, Err: errors.New("too odd")}
		case !strings.HasPrefix(payload, "late"):
			ordered = append(ordered, t.Clone())
		}
	}
	err := d.append(g, ordered...)
	for err == nil && d.hurry && d.ledger.Tip().Height < txs[0].Expiry {
		err = d.append(g, d.key.SignTx(g.ID(), block.TxFields{Expiry: d.ledger.Tip().Height + 1}))
	}
	return verdicts, err
}

func (d *desk) append(g *genesis.Genesis, txs ...*block.Tx) error {
	if len(txs) == 0 {
		return nil
	}
	h := block.Draft(g.ID(), g.BlockLimits(), d.ledger.Tip(), 1, d.key.Public(), txs)
	return d.ledger.Append(block.New(d.key.SignHeader(h), txs))
}

// submit runs peer tx submit with this node, and returns the submitted payloads.
func (d *desk) submit(t *testing.T, stdin string, args ...string) (clitest.Result, []string) {
	t.Helper()
	d.mu.Lock()
	d.seen = nil
	d.mu.Unlock()
	cmd := program.Command(t, append([]string{"tx", "submit", "--api", d.addr, "--key", filepath.Join(t.TempDir(), "key")}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	return clitest.Run(t, cmd), d.taken()
}

// taken returns the submitted payloads.
func (d *desk) taken() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen
}

func TestPayloadsAsPeopleSaveThem(t *testing.T) {
	d := newDesk(t)
	for _, tc := range []struct {
		file string
		args []string
		want []string
	}{
		{"\uFEFFpay Zoé 12,50\r\n \r\npay Jim 3\r\n", []string{"-"}, []string{"pay Zoé 12,50", "pay Jim 3"}},
		{"\uFEFFone\r\n\xFF\x00", []string{"-", "--binary"}, []string{"\uFEFFone\r\n\xFF\x00"}},
		{"Zo\xEB\r\n\n\x00\n", []string{"-", "--raw-lines"}, []string{"Zo\xEB", "\x00"}},
		{"", []string{"-", "--binary"}, []string{""}},
		{"", []string{" as\r\n it is\xFF "}, []string{" as\r\n it is\xFF "}},
		{"", []string{"-"}, nil},
	} {
		if r, got := d.submit(t, tc.file, tc.args...); r.Code != cli.ExitOK || !slices.Equal(got, tc.want) {
			t.Errorf("%q of %q: exit code %d, and %q was submitted: want %q\n%s", tc.args, tc.file, r.Code, got, tc.want, r.Err)
		}
	}
	for _, tc := range []struct {
		file  string
		args  []string
		code  int
		words []string
	}{
		{"\xFF\xFEo\x00n\x00e\x00", []string{"-"}, cli.ExitUsage, []string{"the standard input", "UTF-16", "save it", "--binary"}},
		{"one\nZo\xEB\n", []string{"-"}, cli.ExitUsage, []string{"line 2", "0xEB", "--raw-lines"}},
		{strings.Repeat("x", 1001), []string{"-", "--binary"}, cli.ExitRefused, []string{"at most"}},
		{"", []string{""}, cli.ExitUsage, []string{"the payload is empty", "variable"}},
		{"", []string{"--file", ""}, cli.ExitUsage, []string{"name is empty", "variable"}},
		{"", []string{"one", "two"}, cli.ExitUsage, []string{"2 payloads", "'one two'", "--file"}},
		{"", []string{"photo.jpg", "--binary"}, cli.ExitUsage, []string{"--file"}},
		{"", []string{"-", "--binary", "--rejects", "rest.txt"}, cli.ExitUsage, []string{"--rejects is for payloads that are lines"}},
		{"", []string{"one", "--rejects", "rest.txt"}, cli.ExitUsage, []string{"--file"}},
	} {
		r, got := d.submit(t, tc.file, tc.args...)
		if r.Want(t, tc.code, tc.words...); len(got) > 0 {
			t.Errorf("%q of %q: %q was submitted", tc.args, tc.file, got)
		}
	}
}

func TestLinesThatAreRefusedCanBeSentAgain(t *testing.T) {
	d := newDesk(t)
	d.mu.Lock()
	d.hurry = true
	d.mu.Unlock()
	file := filepath.Join(t.TempDir(), "lines.txt")
	clitest.Write(t, "one\n\nodd 3\nlate 4\r\nlate 5\nsix\n", file)
	r, _ := d.submit(t, "", "--file", file, "--wait", "--rejects", file, "-o", "json")
	r.Want(t, cli.ExitRefused, "3 of 5 transactions were refused or have expired", "lines 3-5,", file, "created a new key in")
	var res submitResult
	if err := json.Unmarshal([]byte(r.Out), &res); err != nil || res.Accepted != 4 || res.Refused != 1 || res.Expired != 2 || len(res.Txs) != 5 {
		t.Fatalf("it printed %s, %v", r.Out, err)
	}
	for i, want := range []submittedTx{
		{Line: 1, Status: api.StatusCommitted, Height: 1}, {Line: 3, Status: api.StatusRefused, Code: "rejected"}, {Line: 4, Status: api.StatusAccepted, Expired: true},
		{Line: 5, Status: api.StatusAccepted, Expired: true}, {Line: 6, Status: api.StatusCommitted, Height: 1},
	} {
		got := res.Txs[i]
		if got.ID, got.Reason = "", ""; got != want {
			t.Errorf("transaction %d is %+v, want %+v", i, got, want)
		}
	}
	if rest, err := os.ReadFile(file); err != nil || string(rest) != "odd 3\nlate 4\nlate 5\n" {
		t.Errorf("the file has %q, %v: want what is to be submitted again", rest, err)
	}
	r, got := d.submit(t, "", "--file", file)
	if r.Want(t, cli.ExitRefused, "line 1 (--rejects"); !slices.Equal(got, []string{"odd 3", "late 4", "late 5"}) || !strings.Contains(r.Out, "line 1, refused: ") {
		t.Errorf("again: %q was submitted, and it printed\n%s", got, r.Out)
	}
}

// Expired transactions are in no pool and in no block, so empty pools do not mean that all are committed.
func TestEmptyPoolsDoNotSayThatLinesAreCommitted(t *testing.T) {
	d := newDesk(t)
	client := api.Dial(d.addr)
	defer client.Close()
	status, err := client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	signer, err := signerFor(sig.NewKey([32]byte{2}), status)
	if err != nil {
		t.Fatal(err)
	}
	s := lineSubmission{startHeight: status.Height, expiry: signer.Expiry, wait: true, peers: 1, rejects: &submit.Rejects{}}
	for i, payload := range []string{"one", "late 2", "three"} {
		s.lines = append(s.lines, traffic.Line{Number: i + 1, Payload: []byte(payload)})
		s.txs = append(s.txs, signer.Sign([]byte(payload)))
	}
	if _, err := client.Submit(t.Context(), s.txs...); err != nil {
		t.Fatal(err)
	}
	look := func(expired, missing, code int, words string) {
		t.Helper()
		s.res, s.doubtful, s.inDoubt = submitLinesResult{Lines: 3, Accepted: 3}, map[block.ID]bool{}, nil
		lost := map[block.ID]bool{}
		err := s.findMissing(t.Context(), ledgers.Peer{Name: "peer 0", Client: client}, lost)
		s.reject(lost, false)
		if err != nil || s.res.Expired != expired || s.res.Missing != missing || len(s.inDoubt) != missing {
			t.Errorf("at height %d: %+v, %v: want %d expired, and %d missing and in doubt", d.ledger.Tip().Height, s.res, err, expired, missing)
		}
		if err := s.verdict(); cli.ExitCode(err) != code || !strings.Contains(err.Error(), words) {
			t.Errorf("at height %d the verdict is %v: want exit code %d, and %q in it", d.ledger.Tip().Height, err, code, words)
		}
	}
	look(0, 1, cli.ExitCheckFailed, "1 of 3 lines are in no block yet")
	for d.ledger.Tip().Height < s.expiry {
		if _, err := client.Submit(t.Context(), signer.Sign([]byte("on"))); err != nil {
			t.Fatal(err)
		}
	}
	look(1, 0, cli.ExitRefused, "1 have expired before a block had them: line 2")
}

// A check of an empty list is refused, and no message shows the password in the node's address.
func TestMistakesOfClients(t *testing.T) {
	addr := "http://bob:s3cret@" + newDesk(t).addr
	t.Setenv("GRAPEVINE_API", addr)
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"tx", "check", os.DevNull}, cli.ExitRefused, "nothing was checked"},
		{[]string{"tx", "get", block.ID{1}.String()}, cli.ExitNotFound, "bob:xxxxx@"},
		{[]string{"status", "--api", addr, "--peer", "1"}, cli.ExitUsage, "bob:xxxxx@"},
		{[]string{"status", "--help"}, cli.ExitOK, "bob:xxxxx@"},
		{[]string{"chain", "recover", "--help"}, cli.ExitOK, "bob:xxxxx@"},
	} {
		var out strings.Builder
		root := newRoot()
		root.SetArgs(c.args)
		root.SetOut(&out)
		root.SetErr(&out)
		err := root.ExecuteContext(t.Context())
		if fmt.Fprint(&out, err); cli.ExitCode(err) != c.code || !strings.Contains(out.String(), c.says) || strings.Contains(out.String(), "s3cret") {
			t.Errorf("%q: exit code %d, and it printed %s", c.args, cli.ExitCode(err), &out)
		}
	}
}
