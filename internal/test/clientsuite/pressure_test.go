package clientsuite

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// addMember starts a member of the first network, and waits until it has caught up.
func (w *world) addMember(t *testing.T, cfg node.Config) *peer {
	cfg.Key, cfg.Genesis, cfg.Bootstrap = sig.Generate(), w.plain.cfg.Genesis, w.plain.Addrs()
	p := launch(t, cfg)
	testkit.Wait(t, "the member is ready", func() bool { return p.Ready() == nil && p.Tip() == w.plain.Tip() })
	return p
}

// connectToMember makes a new member the client's only peer. The patience is in seconds.
func (s *submitter) connectToMember(cfg node.Config, patience float64) *peer {
	p := s.world.addMember(s.T, cfg)

	options := testkit.Must(json.Marshal(map[string]any{"key": s.world.path("client.key"), "patience": patience}))
	s.call(request{Call: "new", Peers: []string{p.APIAddr()}, Options: options, Slack: hang.Seconds()})
	s.Cleanup(func() { s.driver(context.Background(), request{Client: s.Name(), Call: "close"}) })
	return p
}

// fullPool checks that a small payload does not overtake a large one for which the pool has no room. The member has no application.
func (s *submitter) fullPool() {
	s.connectToMember(node.Config{PoolMaxBytes: 100_000}, hang.Seconds())
	large := strings.Repeat("x", 60_000)
	got := s.call(request{Call: "submit-all", Payloads: s.payloads(large, large, "small")})

	var heights []uint64
	for _, r := range got.Each {
		heights = append(heights, r.Height)
	}
	if len(heights) != 3 || heights[0] == 0 || !slices.IsSorted(heights) {
		s.Errorf("got %s %s with the heights %v, want three in order", got.Outcome, got.Error, heights)
	}
}

// fullSender lets a block make room for the sender while the member works through a request.
func (s *submitter) fullSender() {
	var member atomic.Pointer[peer]
	before := s.world.plain.Tip().Height
	check := func(t *block.Tx) error {
		if p := member.Load(); p != nil && bytes.HasSuffix(t.Payload, []byte("=last")) {
			p.Query(patient(s.T), app.Query{}, before+1) // it waits for the block
		}
		return nil
	}
	cfg := node.Config{App: &register{values: map[string][]byte{}}, PoolMaxPerSender: 200, CheckTx: check}
	member.Store(s.connectToMember(cfg, hang.Seconds()))

	values := append(make([]string, 299), "last")
	s.submitAll(values, slices.Repeat([]string{"ok"}, len(values))...)
}

// fragileRegister panics when it checks several transactions together. It stands for an application in which each shared request has
// a fatal payload, and lets all calls end without a time limit.
type fragileRegister struct {
	register
	hasPanicked   atomic.Bool
	wasShared     sync.Map // by ID: its last check had others too
	isSharedAgain atomic.Bool
}

func (r *fragileRegister) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	isShared := len(txs) > 1
	for _, t := range txs {
		if before, _ := r.wasShared.Swap(t.ID(), isShared); isShared && before == true {
			r.isSharedAgain.Store(true)
		}
	}

	if isShared {
		r.hasPanicked.Store(true)
		panic("a payload that the application cannot parse")
	}
	return nil, nil
}

func (s *submitter) fatalNeighbour() {
	fragile := &fragileRegister{register: register{values: map[string][]byte{}}}
	s.connectToMember(node.Config{App: fragile}, hang.Seconds())

	s.untilShared(&fragile.hasPanicked, func() {
		var calls sync.WaitGroup
		for _, payload := range s.payloads(make([]string, 20)...) {
			calls.Go(func() { s.check(payload, s.call(request{Call: "submit", Payload: payload}), "ok") })
		}
		calls.Wait()
	})
	if fragile.isSharedAgain.Load() {
		s.Error("after a failed check, a transaction has shared its next request too")
	}
}

// countingRegister accepts each payload once, as an ABCI application with sequence numbers does.
type countingRegister struct {
	register
	seen sync.Map
}

func (*countingRegister) CheckState() uint64 { return 1 }

func (*countingRegister) Recheck(context.Context, []*block.Tx) ([]app.Result, error) { return nil, nil }

func (r *countingRegister) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	results := make([]app.Result, len(txs))
	for i, t := range txs {
		if _, isUsed := r.seen.LoadOrStore(string(t.Payload), true); isUsed {
			results[i] = app.Result{Code: 32, Log: "the sequence number is used up"}
		}
	}
	return results, nil
}

func (s *submitter) sameTransaction() {
	s.connectToMember(node.Config{App: &countingRegister{register: register{values: map[string][]byte{}}}}, hang.Seconds())
	s.commitEachTwice()
}

// A request may contain the same transaction twice. Our client libraries avoid that, but other clients need not.
func TestLargePeerChecksARepetitionInARequestOnce(t *testing.T) {
	w := newWorld(t)
	p := w.addMember(t, node.Config{App: &countingRegister{register: register{values: map[string][]byte{}}}})

	tx := p.NewTx(w.key, []byte("a=1"))
	verdicts, err := p.Submit(patient(t), []*block.Tx{tx, testkit.Must(block.DecodeTx(tx.Bytes()))})
	if err != nil || verdicts[0].Err != nil || verdicts[1].Err != nil {
		t.Errorf("got %v, %v, want no refusal", verdicts, err)
	}
}

func TestLargeRequestsThatAPeerTakesInPart(t *testing.T) {
	w := newWorld(t)
	for language, d := range startDrivers(t) {
		for name, play := range map[string]func(*submitter){
			"a list keeps its order at a full pool":        (*submitter).fullPool,
			"a list keeps its order at the sender's limit": (*submitter).fullSender,
			"a failed check fails only its own call":       (*submitter).fatalNeighbour,
			"two calls commit one transaction":             (*submitter).sameTransaction,
		} {
			t.Run(language+"/"+name, func(t *testing.T) { play(&submitter{T: t, world: w, driver: d}) })
		}
	}
}
