package clientsuite

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// interceptor sees each submission before the orderer does, and reports whether it has dealt with the request.
type interceptor func(x exchange, txs []*block.Tx) (isDone bool)

// submitter is a client in one language, whose submissions pass an interceptor.
type submitter struct {
	*testing.T
	world  *world
	driver driver
	count  int // of its payloads

	uploaded sync.Map // its transactions, by the text of their IDs

	// For connect:
	patience float64 // in seconds; 0: the default
	isOld    bool    // the status is that of release 0.7.0
	subclass string  // as in request
	onStatus func()  // called before a request for the status is passed on; may be nil
}

func (s *submitter) connect(intercept interceptor) {
	next := newGateway(s.T, s.world.plain.APIAddr())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := exchange{w, r, kinds[r.Method+" "+path.Base(r.URL.Path)], !strings.HasPrefix(r.URL.Path, "/v1/")}
		if x.kind == "status" && s.onStatus != nil {
			s.onStatus()
		}
		if x.kind == "status" && s.isOld {
			s.answerWithOldStatus(x)
			return
		}
		if x.kind != "submit" || !intercept(x, s.peekTxs(x)) {
			next.ServeHTTP(w, r)
		}
	}))
	s.Cleanup(func() {
		s.driver(context.Background(), request{Client: s.Name(), Call: "close"})
		server.Close()
	})

	options := testkit.Must(json.Marshal(map[string]any{"key": s.world.path("client.key"), "patience": cmp.Or(s.patience, 60)}))
	s.call(request{Call: "new", Peers: []string{server.Listener.Addr().String()}, Options: options, Slack: hang.Seconds(), Subclass: s.subclass})
}

// peek returns a submission, whose body remains readable.
func (x exchange) peek() *apipb.SubmitTxsRequest {
	body, err := io.ReadAll(x.request.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	x.request.Body = io.NopCloser(bytes.NewReader(body))
	return x.decode(body, &apipb.SubmitTxsRequest{}).(*apipb.SubmitTxsRequest)
}

// peekTxs returns the transactions that a submission contains or names.
func (s *submitter) peekTxs(x exchange) (txs []*block.Tx) {
	req := x.peek()
	for _, raw := range req.Txs {
		t := testkit.Must(block.DecodeTx(raw))
		s.uploaded.Store(t.ID().String(), t)
		txs = append(txs, t)
	}
	for _, id := range req.Ids {
		t, _ := s.uploaded.Load(id)
		txs = append(txs, t.(*block.Tx))
	}
	return txs
}

// answerWith answers a submission with a verdict for its first transaction, and another one for the rest.
func (x exchange) answerWith(txs []*block.Tx, first, rest *apipb.TxVerdict) {
	verdicts := slices.Repeat([]*apipb.TxVerdict{rest}, len(txs))
	verdicts[0] = first
	x.Header().Set("Content-Type", x.request.Header.Get("Content-Type"))
	x.Write(x.encode(&apipb.SubmitTxsResponse{Verdicts: verdicts}))
}

func (s *submitter) call(r request) reply {
	r.Client = s.Name()
	return s.driver(patient(s.T), r)
}

// payloads returns payloads that set new keys to some values.
func (s *submitter) payloads(values ...string) (payloads []string) {
	for _, value := range values {
		s.count++
		payloads = append(payloads, fmt.Sprintf("%s %d=%s", s.Name(), s.count, value))
	}
	return payloads
}

// check compares an outcome with the allowed ones, and with the chain.
func (s *submitter) check(payload string, got reply, allowed ...string) {
	truth := &program{run: &run{t: s.T, world: s.world}}
	if err := truth.checkOutcome(request{Call: "submit", Payload: payload}, got); err != nil || !slices.Contains(allowed, got.Outcome) {
		s.Errorf("%.100s: got %s %s, want %s; %v", payload, got.Outcome, got.Error, allowed, err)
	}
}

// untilShared repeats a burst until the interceptor has met the request that it waits for. No single burst is sure to cause it.
func (s *submitter) untilShared(isMet *atomic.Bool, burst func()) {
	testkit.Wait(s.T, "calls share a request", func() bool {
		burst()
		return isMet.Load() || s.Failed()
	})
}

// submitEach submits values in concurrent calls. The application refuses "odd".
func (s *submitter) submitEach(values ...string) {
	var calls sync.WaitGroup
	for i, payload := range s.payloads(values...) {
		want := "ok"
		if values[i] == "odd" {
			want = "Refused"
		}
		calls.Go(func() { s.check(payload, s.call(request{Call: "submit", Payload: payload}), want) })
	}
	calls.Wait()
}

// hasValues reports whether each of some values is in a transaction.
func hasValues(txs []*block.Tx, values ...string) bool {
	for _, value := range values {
		if !slices.ContainsFunc(txs, func(t *block.Tx) bool { return bytes.HasSuffix(t.Payload, []byte("="+value)) }) {
			return false
		}
	}
	return true
}

func (s *submitter) ownOutcomes() {
	var isMet atomic.Bool
	s.connect(func(_ exchange, txs []*block.Tx) bool {
		isMet.CompareAndSwap(false, hasValues(txs, "even", "odd"))
		return false
	})
	s.untilShared(&isMet, func() { s.submitEach(slices.Repeat([]string{"even", "odd"}, 10)...) })
}

// repeatedTransaction commits each transaction twice concurrently. A peer of 0.6.0 may refuse the second copy in one request.
func (s *submitter) repeatedTransaction() {
	var isMet atomic.Bool
	s.connect(func(_ exchange, txs []*block.Tx) bool {
		ids := map[block.ID]bool{}
		for _, t := range txs {
			ids[t.ID()] = true
		}
		if len(ids) < len(txs) {
			s.Errorf("a request has %d transactions, of which %d differ", len(txs), len(ids))
		}
		isMet.CompareAndSwap(false, len(txs) > 1)
		return false
	})
	s.untilShared(&isMet, s.commitEachTwice)
}

// commitEachTwice commits new transactions, each in two concurrent calls. All calls must succeed.
func (s *submitter) commitEachTwice() {
	var calls sync.WaitGroup
	for _, payload := range s.payloads(make([]string, 20)...) {
		tx := s.world.plain.NewTx(s.world.key, []byte(payload))
		for range 2 {
			calls.Go(func() { s.check(payload, s.call(request{Call: "commit", Tx: tx.Bytes()}), "ok") })
		}
	}
	calls.Wait()
}

func (s *submitter) lostAnswer() {
	var isMet atomic.Bool
	s.connect(func(_ exchange, txs []*block.Tx) bool {
		if len(txs) > 1 && !isMet.Swap(true) {
			testkit.Must(s.world.plain.Submit(s.Context(), txs))
			panic(http.ErrAbortHandler)
		}
		return false
	})
	s.untilShared(&isMet, func() { s.submitEach(make([]string, 20)...) })
}

func (s *submitter) smallProxy() {
	var isMet atomic.Bool
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if len(txs) == 1 {
			return false
		}
		isMet.Store(true)
		x.WriteHeader(http.StatusRequestEntityTooLarge)
		return true
	})
	s.untilShared(&isMet, func() { s.submitEach(make([]string, 20)...) })
}

// ownTimeouts holds the answer to a shared request until its hasty calls have ended.
func (s *submitter) ownTimeouts() {
	var isMet atomic.Bool
	var hasty sync.RWMutex // each hasty call holds it shared
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if !hasValues(txs, "hasty", "patient") || isMet.Swap(true) {
			return false
		}
		testkit.Must(s.world.plain.Submit(s.Context(), txs))
		hasty.Lock()
		defer hasty.Unlock()
		if x.request.Context().Err() != nil {
			s.Error("the time-out of one call has ended the request of others")
		}
		return false
	})

	timeout := 0.0
	s.untilShared(&isMet, func() {
		timeout += 0.25 // so that it suffices to join a request on any machine
		payloads := s.payloads(slices.Repeat([]string{"hasty"}, 10)...)
		var calls sync.WaitGroup
		for _, payload := range payloads {
			hasty.RLock()
			calls.Go(func() {
				defer hasty.RUnlock()
				s.check(payload, s.call(request{Call: "submit", Payload: payload, Timeout: timeout}), "ok", "Unknown", "NoResult", "Error")
			})
		}
		s.submitEach(slices.Repeat([]string{"patient"}, 10)...)
		calls.Wait()
	})
}

// submitAll checks the outcomes of some values, and the order of those that are committed.
func (s *submitter) submitAll(values []string, want ...string) {
	payloads := s.payloads(values...)
	got := s.call(request{Call: "submit-all", Payloads: payloads})
	if len(got.Each) != len(want) {
		s.Fatalf("got %s %s with %d outcomes, want %d", got.Outcome, got.Error, len(got.Each), len(want))
	}

	var last cursor
	for i, r := range got.Each {
		s.check(payloads[i], r, want[i])
		if r.Outcome != "ok" {
			continue
		}
		place := cursor{r.Height, s.world.plain.indexOf(testkit.Must(block.ParseID(r.ID)), r.Height)}
		if cmp.Or(cmp.Compare(place.Height, last.Height), cmp.Compare(place.Index, last.Index)) <= 0 {
			s.Fatalf("payload %d is at %v, and the one before it at %v", i, place, last)
		}
		last = place
	}
}

var (
	acceptedVerdict  = &apipb.TxVerdict{Status: "accepted"}
	fullVerdict      = &apipb.TxVerdict{Status: "refused", Code: "pool_full", Retry: true}
	notWriterVerdict = &apipb.TxVerdict{Status: "refused", Code: "not_writer"}
)

// inOrder begins at a peer that has room for one transaction, and is then lost with it.
func (s *submitter) inOrder() {
	var requests atomic.Int32
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if requests.Add(1) > 1 {
			return false
		}
		if len(txs) != 1000 {
			s.Errorf("the first request has %d transactions, want 1,000", len(txs))
		}
		x.answerWith(txs, acceptedVerdict, fullVerdict)
		return true
	})
	s.submitAll(make([]string, 1002), slices.Repeat([]string{"ok"}, 1002)...)
}

func (s *submitter) failedGroup() {
	s.connect(func(exchange, []*block.Tx) bool { return false })
	ownGroup := strings.Repeat("x", 512<<10)
	s.submitAll([]string{"1", "odd", "3", ownGroup, "5"}, "ok", "Refused", "ok", "Error", "Error")
}

func (s *submitter) refusedAfterAcceptance() {
	var requests atomic.Int32
	s.connect(func(x exchange, txs []*block.Tx) bool {
		if requests.Add(1) == 1 {
			x.answerWith(txs, acceptedVerdict, fullVerdict)
		} else {
			x.answerWith(txs, notWriterVerdict, notWriterVerdict)
		}
		return true
	})
	s.submitAll([]string{"1", "2"}, "Unknown", "Refused")
}

func TestLargeRequestsWithSeveralTransactions(t *testing.T) {
	w := newWorld(t)
	for language, d := range startDrivers(t) {
		for name, play := range map[string]func(*submitter){
			"each call has its own outcome":          (*submitter).ownOutcomes,
			"a repetition goes apart":                (*submitter).repeatedTransaction,
			"each call has its own time-out":         (*submitter).ownTimeouts,
			"a shared answer is lost":                (*submitter).lostAnswer,
			"a proxy refuses shared requests":        (*submitter).smallProxy,
			"a list keeps its order":                 (*submitter).inOrder,
			"a list stops after a failed group":      (*submitter).failedGroup,
			"a refusal does not undo an acceptance":  (*submitter).refusedAfterAcceptance,
			"a refusal waits for no commit":          (*submitter).promptRefusal,
			"a refusal repeats no upload":            (*submitter).singleUpload,
			"a slow commit repeats no upload":        (*submitter).slowCommit,
			"a peer that lacks an ID gets the bytes": (*submitter).forgottenList,
			"an older peer gets no new field":        (*submitter).olderPeer,
			"few calls retry at a busy peer":         (*submitter).fewRetries,
			"a call behind a refused one ends too":   (*submitter).behindRefusedCall,
			"an interrupted list has its outcomes":   (*submitter).interruptedList,
			"late results are requested together":    (*submitter).lateResults,
		} {
			t.Run(language+"/"+name, func(t *testing.T) { play(&submitter{T: t, world: w, driver: d}) })
		}

		if language != "go" { // its patience is tested in virtual time, and its requests have no queue to fill
			t.Run(language+"/calls check a peer together", func(t *testing.T) { (&submitter{T: t, world: w, driver: d}).sharedCheck() })
			t.Run(language+"/a retry gets more time", func(t *testing.T) { (&submitter{T: t, world: w, driver: d}).sharedUplink() })
			t.Run(language+"/successes renew the patience", func(t *testing.T) { (&submitter{T: t, world: w, driver: d}).renewedPatience() })
		}
		if language == "python" {
			t.Run(language+"/a forked child submits", func(t *testing.T) { (&submitter{T: t, world: w, driver: d}).forkedChild() })
		}
	}
}
