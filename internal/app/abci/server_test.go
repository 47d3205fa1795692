package abci

import (
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/results"
)

// mirror records what it gets, and answers with it.
type mirror struct {
	network app.Network
	block   app.Block
	state   app.State
	results []app.Result // of Execute
	answer  *app.Result  // of Check and Query; nil: a part of the request
}

func (m *mirror) Info(_ context.Context, n app.Network) (app.State, error) {
	m.network = n
	return m.state, nil
}

func (m *mirror) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	if m.answer != nil {
		return []app.Result{*m.answer}, nil
	}
	if len(txs[0].Payload) == 0 {
		return nil, nil
	}
	return []app.Result{{Code: uint32(txs[0].Sender[0])}}, nil
}

func (m *mirror) Execute(_ context.Context, b app.Block) (app.Outcome, error) {
	m.block = b
	return app.Outcome{Results: m.results, Hash: []byte("hash")}, nil
}

func (m *mirror) Commit(context.Context) error {
	m.state = app.State{Height: m.block.Height, Hash: []byte("hash"), Block: m.block.ID, Durable: m.block.Height}
	return nil
}

func (m *mirror) Query(ctx context.Context, q app.Query) (app.Result, error) {
	if _, ok := ctx.Deadline(); !ok {
		return app.Result{}, errors.New("a slow query would hold execution up for ever")
	}
	if m.answer != nil {
		return *m.answer, nil
	}
	if q.Path == "fail" {
		return app.Result{}, errors.New("broken")
	}
	return app.Result{Log: q.Path, Data: q.Data}, nil
}

func serveMirror(t *testing.T) (*mirror, dialer) {
	m := &mirror{}
	return m, serve(t, m)
}

func serve(t testing.TB, a app.Application) dialer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- Serve(t.Context(), l, a) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return func(context.Context) (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) }
}

func TestServedApplicationGetsEverything(t *testing.T) {
	m, dial := serveMirror(t)
	c, _ := connect(t, dial, t.TempDir())
	b := blockOf(1, "a", "")
	b.Time, b.Producer = time.Unix(1e9, 5).UTC(), block.PublicKey{3}
	if o := executeAndCommit(t, c, b); len(o.Results) != 2 || string(o.Hash) != "hash" {
		t.Errorf("the outcome is %+v", o)
	}
	if !reflect.DeepEqual(m.block, b) || !reflect.DeepEqual(m.network, network) {
		t.Errorf("the application got %+v of %+v, want %+v of %+v", m.block, m.network, b, network)
	}
	if state, err := c.Info(t.Context(), network); err != nil || state.Block != b.ID || !reflect.DeepEqual(state, m.state) {
		t.Errorf("the state is %+v, %v", state, err)
	}
	if r, err := c.Check(t.Context(), b.Txs); err != nil || r[0].Code != 5 || r[1].Code != 0 {
		t.Errorf("the checks give %+v, %v", r, err)
	}
	if r, err := c.Query(t.Context(), app.Query{Path: "p", Data: []byte("d")}); err != nil || r.Log != "p" || string(r.Data) != "d" {
		t.Errorf("the answer is %+v, %v", r, err)
	}
	_, err := c.Query(t.Context(), app.Query{Path: "fail"})
	wantError(t, err, `Query: it failed with "broken"`)
}

// Requests that a node has given up, and those of its earlier process, may arrive at any time.
func TestLateRequestsDoNotReachTheApplication(t *testing.T) {
	m, dial := serveMirror(t)
	old, _ := connect(t, dial, t.TempDir())
	execute(t, old, blockOf(1))
	if r, err := old.Query(t.Context(), app.Query{Path: "fail"}); err != nil || r.Code == 0 {
		t.Errorf("between Execute and Commit the answer is %+v, %v", r, err)
	}
	c, _ := connect(t, dial, t.TempDir())
	execute(t, c, blockOf(1))
	wantError(t, old.Commit(t.Context()), "another node has connected")
	if m.state.Height != 0 {
		t.Error("the earlier process has committed the block")
	}
	if err := c.Commit(t.Context()); err != nil {
		t.Error(err)
	}
}

// Small transactions can have results that exceed a message. The node stores the same as for an application in its own process.
func TestLargeServedResultsAreBounded(t *testing.T) {
	m, dial := serveMirror(t)
	value := make([]byte, 1<<20)
	m.results = slices.Concat(
		[]app.Result{{Log: strings.Repeat("a", app.MaxLog-1) + "€€"}, {Log: "\xff\xfe", Data: []byte("small")}},
		slices.Repeat([]app.Result{{Code: 2, Log: "conflict", Data: value}}, maxMessage/len(value)),
		slices.Repeat([]app.Result{{Log: strings.Repeat("€", 400), Data: value[:app.MaxData]}}, app.MaxBlockResults/app.MaxData),
	)
	b := blockOf(1, make([]string, len(m.results))...)
	c, _ := connect(t, dial, t.TempDir())
	stored := &block.Block{Txs: b.Txs}
	got := results.NewRecord(stored, executeAndCommit(t, c, b))
	want := results.NewRecord(stored, app.Outcome{Results: m.results, Hash: []byte("hash")})
	for i := range m.results {
		if !reflect.DeepEqual(got.Result(i), want.Result(i)) || string(got.Hash) != "hash" {
			t.Fatalf("result %d or the hash differs from that without a socket", i)
		}
	}
}

// An answer that fits into no message would end the session, so any client could interrupt the execution of blocks.
func TestServedAnswersAreBounded(t *testing.T) {
	m, dial := serveMirror(t)
	m.answer = &app.Result{Code: 2, Log: strings.Repeat("a", 2*app.MaxLog), Data: make([]byte, maxMessage+1)}
	c, _ := connect(t, dial, t.TempDir())
	if r, err := c.Query(t.Context(), app.Query{}); err != nil || r.Code != 2 || len(r.Data) <= app.MaxAnswer || len(r.Log) <= app.MaxLog {
		t.Errorf("the answer has the code %d, %d bytes of data and %d of log, want both above their limits: %v", r.Code, len(r.Data), len(r.Log), err)
	}
	if r, err := c.Check(t.Context(), blockOf(1, "a").Txs); err != nil || r[0].Code != 2 {
		t.Errorf("the check gives no refusal: %v", err)
	}
	executeAndCommit(t, c, blockOf(1))
}

// panicking has a bug in each method but Info.
type panicking struct{ mirror }

func (*panicking) Query(context.Context, app.Query) (app.Result, error)     { panic("bug") }
func (*panicking) Check(context.Context, []*block.Tx) ([]app.Result, error) { panic("bug") }
func (*panicking) Execute(context.Context, app.Block) (app.Outcome, error)  { panic("bug") }

func TestServedPanicFailsOnlyItsCall(t *testing.T) {
	c, _ := connect(t, serve(t, &panicking{}), t.TempDir())
	_, err := c.Query(t.Context(), app.Query{})
	wantError(t, err, "panic: bug")
	_, err = c.Check(t.Context(), blockOf(1, "a").Txs)
	wantError(t, err, "panic: bug")
	_, err = c.Execute(t.Context(), blockOf(1))
	wantError(t, err, "panic: bug")
	if _, err := c.Info(t.Context(), network); err != nil || c.CheckState() != 0 {
		t.Errorf("the state of Check is %d, and Info returns %v", c.CheckState(), err)
	}
}

// The gateway's JSON shows nil as null, and empty data as "".
func TestEmptyDataStaysPresent(t *testing.T) {
	answer, _ := decodeAnswer(encodeAnswer(app.Result{}))
	check, _ := decodeTxResult(encodeCheckResult(app.Result{}), new(0))
	state, _, _ := decodeState(encodeState(app.State{}, false))
	if answer.Data == nil || check.Data == nil || state.Hash == nil {
		t.Errorf("the answer, the check and the state have %#v, %#v and %#v", answer.Data, check.Data, state.Hash)
	}
}
