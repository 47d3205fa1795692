package abci

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
)

// fake is an ABCI application whose FinalizeBlock writes into a working state, as in the Cosmos SDK. It has the specification's numbers as literals, and holds its
// responses back until a Flush, or until its buffer is full. Its connections have no buffer at all.
type fake struct {
	early     bool // as in CometBFT's kvstore, Info reports the height of the last FinalizeBlock, which drops an uncommitted block
	forgetful bool // Info always reports height 0
	intercept func(kind protowire.Number, socket net.Conn) (handled bool)
	rejects   func(txs []string) bool // nil: any that begins with "bad"

	mu                sync.Mutex
	down              bool
	hasCommitted      bool // since its start; until then it refuses the payload "signed", as the Cosmos SDK does
	sockets           []net.Conn
	calls             []string
	staged, written   []string
	finalized, height uint64
	hashes            map[string]string // the transactions of each proposal
}

func (f *fake) dial(context.Context) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.down {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	f.sockets = append(f.sockets, server)
	go f.serve(server)
	return client, nil
}

// restart ends the application's process, and starts another with the committed state.
func (f *fake) restart() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.sockets {
		s.Close()
	}
	f.staged, f.finalized, f.hasCommitted = nil, f.height, false
}

// kill ends the application, which loses its state.
func (f *fake) kill() {
	f.restart()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.down, f.written, f.finalized, f.height = true, nil, 0, 0
}

// saved returns the committed transactions.
func (f *fake) saved() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.written, "")
}

func (f *fake) start() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.down = false
}

// take returns the calls since the last time.
func (f *fake) take() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	calls := strings.Join(f.calls, " ")
	f.calls = nil
	return calls
}

func (f *fake) serve(socket net.Conn) {
	defer socket.Close()
	r, w := bufio.NewReader(socket), bufio.NewWriter(socket)
	for {
		kind, request, err := readFrame(r)
		if err != nil {
			return
		}
		if f.intercept != nil && f.intercept(kind, socket) {
			continue
		}
		w.Write(appendFrame(nil, kind+1, f.answer(kind, request)))
		if kind == 2 {
			w.Flush()
		}
	}
}

func (f *fake) answer(kind protowire.Number, request message) (m message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var first []string
	request.each(func(v field) error {
		if v.id == 1 {
			first = append(first, string(v.bytes))
		}
		return nil
	})
	get := func(id protowire.Number) field { v, _ := lastField(request, id); return v }
	switch kind {
	case 3:
		f.calls = append(f.calls, "Info")
		switch {
		case f.forgetful:
			return nil
		case f.early:
			return m.number(4, f.finalized).text(5, strings.Join(slices.Concat(f.written, f.staged), ","))
		}
		return m.number(4, f.height).text(5, strings.Join(f.written, ","))
	case 5:
		f.calls = append(f.calls, fmt.Sprintf("InitChain(%s,%d)", get(2).bytes, get(6).number))
	case 6:
		return m.number(1, 7).text(3, string(get(2).bytes)).text(7, first[0])
	case 8:
		if get(2).number == 1 {
			f.calls = append(f.calls, "Recheck("+first[0]+")")
		}
		if (first[0] == "forged" || first[0] == "signed" && !f.hasCommitted) && get(2).number != 1 {
			return m.number(1, 4).text(3, "please verify account number (0)")
		}
		if strings.HasPrefix(first[0], "bad") {
			return m.number(1, 2).text(3, first[0])
		}
		return m.number(5, 1)
	case 11:
		f.calls, f.hasCommitted = append(f.calls, "Commit"), true
		f.written, f.staged, f.height = append(f.written, f.staged...), nil, f.finalized
		return m.number(3, f.height/2)
	case 17:
		f.calls = append(f.calls, "Process")
		return m.number(1, f.process(string(get(4).bytes), first))
	case 20:
		f.calls = append(f.calls, fmt.Sprintf("Finalize(%d)", get(5).number))
		if f.process(string(get(4).bytes), first) != 1 {
			panic("a rejected block is finalized")
		}
		if f.early {
			f.staged = nil
		}
		f.staged, f.finalized = append(f.staged, first...), get(5).number
		for _, tx := range first {
			m = m.bytes(2, message{}.text(2, tx).text(7, "events"))
		}
		return m.text(5, strings.Join(slices.Concat(f.written, f.staged), ","))
	}
	return nil
}

func (f *fake) process(hash string, txs []string) (status uint64) {
	all := strings.Join(txs, ",")
	if earlier, ok := f.hashes[hash]; ok && earlier != all {
		panic("two proposals have one hash")
	}
	if f.hashes == nil {
		f.hashes = map[string]string{}
	}
	if f.hashes[hash] = all; f.rejects != nil && f.rejects(txs) || strings.Contains(","+all, ",bad") {
		return 2
	}
	return 1
}

var network = app.Network{ID: block.ID{9}, Name: "test", Orderers: []block.PublicKey{{1}, {2}}}

func newClient(t testing.TB, dial dialer, home string) *Client {
	c := &Client{address: "tcp://app:1", dial: dial, notes: notes(filepath.Join(home, "notes"))}
	t.Cleanup(c.Close)
	return c
}

// wantRestart checks that a client refuses the application's process, and accepts the next one.
func wantRestart(t *testing.T, c *Client, f *fake) {
	t.Helper()
	for range 2 {
		_, err := c.Info(t.Context(), network)
		wantError(t, err, remedy)
	}
	f.restart()
	<-c.session.Load().ctx.Done()
	if _, err := c.Info(t.Context(), network); err != nil {
		t.Fatalf("after a restart: %v", err)
	}
}

// connect returns a client that has called Info, and the height. Clients with the same home are runs of one peer.
func connect(t *testing.T, dial dialer, home string) (*Client, uint64) {
	t.Helper()
	c := newClient(t, dial, home)
	state, err := c.Info(t.Context(), network)
	if err != nil {
		t.Fatal(err)
	}
	return c, state.Height
}

func blockOf(height uint64, payloads ...string) app.Block {
	b := app.Block{Height: height, ID: block.ID{byte(height)}}
	for _, p := range payloads {
		b.Txs = append(b.Txs, block.TxFields{Sender: block.PublicKey{5}, Payload: []byte(p)}.WithSignature(block.Signature{}))
	}
	return b
}

func execute(t *testing.T, c *Client, b app.Block) app.Outcome {
	t.Helper()
	outcome, err := c.Execute(t.Context(), b)
	if err != nil {
		t.Fatal(err)
	}
	return outcome
}

func executeAndCommit(t *testing.T, c *Client, b app.Block) app.Outcome {
	t.Helper()
	outcome := execute(t, c, b)
	if err := c.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	return outcome
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("the error is %v, want %q", err, text)
	}
}
