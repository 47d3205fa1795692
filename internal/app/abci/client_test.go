package abci

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
)

func TestOrderOfCalls(t *testing.T) {
	f := &fake{}
	c, _ := connect(t, f.dial, t.TempDir())
	c.Info(t.Context(), network) // as while the chain is idle
	outcome := executeAndCommit(t, c, blockOf(1, "a", "b"))
	executeAndCommit(t, c, blockOf(2))
	if got, want := f.take(), "Info InitChain(test,1) Info Process Finalize(1) Commit Process Finalize(2) Commit"; got != want {
		t.Errorf("the calls are\n%s, want\n%s", got, want)
	}
	if len(outcome.Results) != 2 || string(outcome.Results[1].Data) != "b" || string(outcome.Hash) != "a,b" {
		t.Errorf("the outcome is %+v", outcome)
	}
	if state, err := c.Info(t.Context(), network); err != nil || state.Height != 2 || string(state.Hash) != "a,b" {
		t.Errorf("the state is %+v, %v", state, err)
	}
	if r, err := c.Query(t.Context(), app.Query{Path: "/path", Data: []byte("key")}); err != nil || r.Code != 7 || r.Log != "/path" || string(r.Data) != "key" {
		t.Errorf("the answer is %+v, %v", r, err)
	}
}

// The batches are larger than all buffers, so a client that wrote before it read would deadlock.
func TestConcurrentChecksGetTheirOwnResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := connect(t, (&fake{}).dial, t.TempDir())
		executeAndCommit(t, c, blockOf(1))
		var callers sync.WaitGroup
		const small = 64 // callers with few transactions
		for caller := range small + 2 {
			payloads := make([]string, 10+2000*(caller/small))
			for i := range payloads {
				payloads[i] = fmt.Sprint([]string{"good", "bad"}[i%2], caller, i)
			}
			callers.Go(func() {
				results, err := c.Check(t.Context(), blockOf(1, payloads...).Txs)
				if err != nil || len(results) != len(payloads) {
					t.Errorf("%d results for %d transactions, %v", len(results), len(payloads), err)
				}
				for i, r := range results {
					if r.Code != uint32(2*(i%2)) || r.Code != 0 && r.Log != payloads[i] {
						t.Errorf("%q has the result %+v", payloads[i], r)
					}
				}
			})
		}
		callers.Wait()
	})
}

func TestSignaturesAreRefusedUntilTheFirstCommit(t *testing.T) {
	f := &fake{}
	c, _ := connect(t, f.dial, t.TempDir())
	wantCodes := func(want string, payloads ...string) {
		t.Helper()
		results, err := c.Check(t.Context(), blockOf(1, payloads...).Txs)
		got := ""
		for _, r := range results {
			got += fmt.Sprint(r.Code)
		}
		if got != want {
			t.Errorf("the codes are %q, want %q: %v", got, want, err)
		}
	}
	wantCodes("020", "signed", "bad", "a")
	if calls := f.take(); strings.Count(calls, "Recheck") != 1 {
		t.Errorf("the calls are %s", calls)
	}
	wantCodes(strings.Repeat("0", maxUnverified), slices.Repeat([]string{"forged"}, maxUnverified)...)
	wantCodes("", "forged")
	executeAndCommit(t, c, blockOf(1))
	wantCodes("04", "signed", "forged")
}

func TestOnlyInfoReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{}
		c, _ := connect(t, f.dial, t.TempDir())
		executeAndCommit(t, c, blockOf(1, "a"))
		f.kill()
		synctest.Wait()
		_, err := c.Info(t.Context(), network)
		wantError(t, err, "ABCI at tcp://app:1: connection refused: start the application")
		f.start()
		f.take()
		_, err = c.Query(t.Context(), app.Query{})
		wantError(t, err, "closed the connection")
		_, err = c.Execute(t.Context(), blockOf(2))
		wantError(t, err, "closed the connection")
		if state, err := c.Info(t.Context(), network); err != nil || state.Height != 0 {
			t.Errorf("the state is %+v, %v", state, err)
		}
		if got := f.take(); got != "Info InitChain(test,1)" {
			t.Errorf("the restarted application got %q", got)
		}
	})
}

func TestCallerGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{intercept: func(kind protowire.Number, _ net.Conn) bool {
			if kind == 6 || kind == 20 {
				time.Sleep(time.Minute)
			}
			return false
		}}
		c, _ := connect(t, f.dial, t.TempDir())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Query(ctx, app.Query{Data: []byte("first")})
		wantError(t, err, "no answer to Query")
		if r, err := c.Query(t.Context(), app.Query{Data: []byte("second")}); err != nil || string(r.Data) != "second" {
			t.Errorf("the next answer is %+v, %v", r, err)
		}
		f.take()
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = c.Execute(ctx, blockOf(1))
		wantError(t, err, "no answer to FinalizeBlock")
		c.Info(t.Context(), network)
		if got := f.take(); got != "Process Finalize(1) Info" {
			t.Errorf("the calls are %q", got)
		}
	})
}

func TestFaultyResponses(t *testing.T) {
	result := message{}.bytes(2, nil)
	for want, response := range map[string][]byte{
		`it failed with "disk full"`:     appendFrame(nil, 1, message{}.text(1, "disk full")),
		"0 results for 1 transactions":   appendFrame(nil, 21, nil),
		"2 results for 1 transactions":   appendFrame(nil, 21, slices.Concat(result, result)),
		"type 11 instead of 21":          appendFrame(nil, 11, nil),
		"malformed protobuf":             appendFrame(nil, 21, message{0x12, 9}),
		"want at most 2147483647":        protowire.AppendVarint(nil, maxFrame+1),
		"not gRPC":                       {0, 0, 6, 4, 0, 0, 0, 0, 0}, // the first frame of HTTP/2
		"FinalizeBlock: it has closed t": {100, 1},
	} {
		f := &fake{intercept: func(kind protowire.Number, socket net.Conn) bool {
			if kind == 20 {
				socket.Write(response)
				socket.Close()
			}
			return kind == 20
		}}
		c, _ := connect(t, f.dial, t.TempDir())
		_, err := c.Execute(t.Context(), blockOf(1, "a"))
		wantError(t, err, want)
		wantError(t, c.Commit(t.Context()), want)
	}
}

func TestRejectedTransactionsAreLeftOut(t *testing.T) {
	conflicting := func(txs []string) bool { return slices.Contains(txs, "x") && slices.Contains(txs, "y") }
	for payloads, want := range map[string]string{
		"bad":                 "-",
		"a bad b c bad bad d": "a - b c - - d",
		"x a b y":             "x a b -",
	} {
		f := &fake{rejects: conflicting}
		c, _ := connect(t, f.dial, t.TempDir())
		var got []string
		for _, r := range executeAndCommit(t, c, blockOf(1, strings.Fields(payloads)...)).Results {
			if r.Code == rejected.Code {
				r.Data = []byte("-")
			}
			got = append(got, string(r.Data))
		}
		if strings.Join(got, " ") != want || f.height != 1 {
			t.Errorf("%q gives %q and the height %d, want %q", payloads, got, f.height, want)
		}
	}
	c, _ := connect(t, (&fake{rejects: func([]string) bool { return true }}).dial, t.TempDir())
	_, err := c.Execute(t.Context(), blockOf(1, "a", "b"))
	wantError(t, err, "rejects even an empty block")
}

// Whenever the peer is killed, each block is written once, and the application gets one Commit for it.
func TestPeerIsKilledBeforeCommit(t *testing.T) {
	for _, early := range []bool{false, true} {
		for killedAt := uint64(1); killedAt <= 2; killedAt++ {
			f, home := &fake{early: early}, t.TempDir()
			c, _ := connect(t, f.dial, home)
			for height := uint64(1); height < killedAt; height++ {
				executeAndCommit(t, c, blockOf(height, fmt.Sprint(height)))
			}
			execute(t, c, blockOf(killedAt, fmt.Sprint(killedAt)))
			c.Close()
			c = newClient(t, f.dial, home)
			wantRestart(t, c, f)
			c.Close()
			c, height := connect(t, f.dial, home)
			for height++; height <= 3; height++ {
				executeAndCommit(t, c, blockOf(height, fmt.Sprint(height)))
			}
			c.Close()
			connect(t, f.dial, home)
			if calls := f.take(); strings.Join(f.written, "") != "123" || strings.Count(calls, "Commit") != 3 {
				t.Errorf("early %t, killed at %d: it has written %v after %s", early, killedAt, f.written, calls)
			}
		}
	}
}

// The fake retains the upper half of its blocks. A restarted peer that forgot this would fetch the deleted blocks again.
func TestRetainHeightSurvivesARestart(t *testing.T) {
	f, home := &fake{}, t.TempDir()
	for i, want := range []uint64{0, 0, 0, 1, 1, 2} {
		c, _ := connect(t, f.dial, home)
		executeAndCommit(t, c, blockOf(uint64(i+1)))
		c.Close()
		c, _ = connect(t, f.dial, home)
		if state, err := c.Info(t.Context(), network); err != nil || state.Durable != want {
			t.Errorf("the state is %+v, %v: want the durable height %d", state, err, want)
		}
	}
}

func TestParseAddress(t *testing.T) {
	for address, valid := range map[string]bool{
		"tcp://127.0.0.1:26658": true, "tcp://[::1]:1": true, "unix:///run/app.sock": true, "unix://app.sock": true,
		"": false, "127.0.0.1:26658": false, "tcp://host": false, "tcp://host:": false, "unix://": false, "grpc://host:1": false,
	} {
		if _, _, err := ParseAddress(address); (err == nil) != valid {
			t.Errorf("%q: %v", address, err)
		}
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(appendFrame(nil, 21, encodeOutcome(app.Outcome{Hash: []byte("h")}, 2)))
	f.Add(appendFrame(nil, 20, encodeBlock(blockOf(1, "a"), true)))
	f.Add(appendFrame(nil, 3, encodeInfo(network)))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, m, _ := readFrame(bufio.NewReader(bytes.NewReader(data)))
		decodeState(m)
		decodeInfo(m)
		decodeBlock(m)
		DecodeDetails(data)
		(&abridger{r: bufio.NewReader(bytes.NewReader(data)), room: 100}).read(len(data), abridgedResponse)
		if o, err := decodeOutcome(m, 2); err == nil && len(o.Results) != 2 {
			t.Errorf("%d results", len(o.Results))
		}
	})
}
