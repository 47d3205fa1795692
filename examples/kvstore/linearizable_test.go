package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

var (
	seeds     = flag.Uint64("seeds", 0, "how many histories TestSoakLinearizable checks; 0: it is skipped")
	firstSeed = flag.Uint64("first-seed", 100, "the first of their seeds")
)

// trial is a network under faults, with two clients at each peer.
type trial struct {
	seed   uint64
	faults int           // each lasts a few seconds
	pause  time.Duration // the longest of a client between two operations

	// The seeded bugs.
	blindCAS   bool // a compare-and-set that has failed is reported as successful
	staleReads bool // reads do not wait for a height
}

func TestLargeLinearizable(t *testing.T) {
	if err := (trial{seed: 1, faults: len(faultKinds), pause: 2 * time.Second}).run(t); err != nil {
		t.Error(err)
	}
}

func TestLargeSeededBugIsFound(t *testing.T) { wantViolation(t, trial{seed: 1, blindCAS: true}) }

// scripts/soak.sh --linearizable runs this.
func TestSoakLinearizable(t *testing.T) {
	if *seeds == 0 {
		t.Skip("it needs -seeds")
	}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		if err := (trial{seed: seed, faults: 20, pause: 500 * time.Millisecond}).run(t); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	wantViolation(t, trial{seed: *firstSeed, faults: 5, pause: 500 * time.Millisecond, blindCAS: true})
	wantViolation(t, trial{seed: *firstSeed, faults: 5, pause: 500 * time.Millisecond, staleReads: true})
}

func wantViolation(t *testing.T, tr trial) {
	t.Helper()
	if err := tr.run(t); err == nil || !strings.Contains(err.Error(), "not linearizable") {
		t.Errorf("the verdict on %+v is %v, want a violation", tr, err)
	}
}

// run returns Porcupine's verdict.
func (tr trial) run(t *testing.T) error {
	var h history
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, func() app.Application {
			if tr.blindCAS {
				return blindStore{newStore()}
			}
			return newStore()
		})
		defer w.close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour) // a network that does not recover fails the test
		defer cancel()
		c := &clients{trial: tr, w: w, history: &h, began: time.Now()}
		c.race(ctx)
		var running sync.WaitGroup
		defer running.Wait()
		working, stop := context.WithCancel(ctx)
		defer stop()
		for i := range 2 * len(w.peers) {
			running.Go(func() { c.work(ctx, working, i) })
		}
		random := rand.New(rand.NewPCG(tr.seed, 0))
		for i := range tr.faults {
			faultKinds[(int(tr.seed)+i)%len(faultKinds)](w, random)
			time.Sleep(between(random, time.Second, 3*time.Second))
		}
		stop()
		running.Wait()
		for i := range len(w.peers) * len(keys) { // no write is lost at any peer
			c.do(ctx, i%len(w.peers), keyOp{Key: keys[i/len(w.peers)]})
		}
	})
	operations, err := h.Check()
	t.Logf("%+v: %d operations, violation: %v", tr, operations, err)
	return err
}

func between(random *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(random.Int64N(int64(high-low)+1))
}

// faultKinds inject a fault, and repair it.
var faultKinds = []func(*network, *rand.Rand){
	func(w *network, random *rand.Rand) { // one to all peers are killed, some with their applications
		victims := random.Perm(len(w.peers))[:1+random.IntN(len(w.peers))]
		for _, i := range victims {
			if w.kill(w.peers[i]); random.IntN(2) == 0 {
				w.peers[i].app.Application = w.newApp()
			}
		}
		time.Sleep(between(random, 0, 3*time.Second))
		for _, i := range victims {
			w.start(w.peers[i])
		}
	},
	func(w *network, random *rand.Rand) { // one or two peers are cut off
		for _, i := range random.Perm(len(w.peers))[:1+random.IntN(2)] {
			w.peers[i].side.Store(1)
		}
		time.Sleep(between(random, time.Second, 8*time.Second))
		for _, p := range w.peers {
			p.side.Store(0)
		}
	},
	func(w *network, random *rand.Rand) { // an application is killed in Execute or in Commit
		w.peers[random.IntN(len(w.peers))].app.calls.Store(1 + random.Int64N(4))
	},
}

var keys = []string{"x", "y", "z"}

// clients record their operations. They tell each other the heights that they have seen, and read at no lower one.
type clients struct {
	trial
	w       *network
	history *history
	began   time.Time

	mu     sync.Mutex
	height uint64
	nonce  uint64
}

// race submits compare-and-sets of one value at the same moment. Only one of them may succeed.
func (c *clients) race(ctx context.Context) {
	c.do(ctx, 0, keyOp{Key: keys[0], Kind: opSet, New: "start"})
	var racing sync.WaitGroup
	for i := range 8 {
		racing.Go(func() {
			c.do(ctx, 0, keyOp{Key: keys[0], Kind: opCompareAndSet, Old: "start", New: fmt.Sprint("racer", i)})
		})
	}
	racing.Wait()
}

// work is one client. It begins operations until working is done, and completes each.
func (c *clients) work(ctx, working context.Context, number int) {
	random := rand.New(rand.NewPCG(c.seed, uint64(1+number)))
	known := map[string]string{}
	for n := 0; working.Err() == nil; n++ {
		op := keyOp{Key: keys[random.IntN(len(keys))], New: fmt.Sprintf("%d.%d", number, n)}
		op.Kind = []opKind{opGet, opGet, opSet, opCompareAndSet, opCompareAndSet}[random.IntN(5)]
		if op.Old = known[op.Key]; op.Old == "" && op.Kind == opCompareAndSet {
			op.Kind = opSet
		}
		if op = c.do(ctx, number%len(c.w.peers), op); op.Kind == opGet || op.Failed {
			known[op.Key] = op.Seen
		} else {
			known[op.Key] = op.New
		}
		time.Sleep(between(random, time.Millisecond, max(c.pause, time.Millisecond)))
	}
}

// do completes an operation. It begins at one peer, and repeats the same request at the next ones until it has an answer.
func (c *clients) do(ctx context.Context, first int, op keyOp) keyOp {
	op.Call = time.Since(c.began)
	request := c.request(op)
	for i := first; ; i++ {
		r := c.w.peers[i%len(c.w.peers)].run.Load()
		attempt, cancel := context.WithTimeout(r.Context, 3*time.Second)
		result, height, err := request(attempt, r)
		cancel()
		if err == nil {
			op.Return, op.Height, op.Failed, op.Seen = time.Since(c.began), height, result.Code == conflict, string(result.Data)
			break
		}
		if ctx.Err() != nil {
			c.w.t.Errorf("%+v has no answer: %v", op, err)
			return op
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.mu.Lock()
	c.height = max(c.height, op.Height)
	c.mu.Unlock()
	c.history.Add(op)
	return op
}

func (c *clients) request(op keyOp) func(context.Context, *run) (app.Result, uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	height := c.height
	if op.Kind == opGet {
		if c.staleReads {
			height = 0
		}
		return func(ctx context.Context, r *run) (app.Result, uint64, error) {
			return r.Query(ctx, app.Query{Data: []byte(op.Key)}, height)
		}
	}
	payload := fmt.Sprint("set ", op.Key, " ", op.New)
	if op.Kind == opCompareAndSet {
		payload = fmt.Sprint("cas ", op.Key, " ", op.Old, " ", op.New)
	}
	c.nonce++
	tx := sig.NewKey([32]byte{3}).SignTx(c.w.genesis.ID(), block.TxFields{Nonce: c.nonce, Expiry: genesis.NewMaxLifetime / 2, Payload: []byte(payload)})
	return func(ctx context.Context, r *run) (app.Result, uint64, error) {
		if _, err := r.Submit(ctx, []*block.Tx{tx}); err != nil { // after a refusal, an earlier attempt may still have a result
			return app.Result{}, 0, err
		}
		return r.Result(ctx, tx)
	}
}

// blindStore has a bug that all replicas share, so their hashes agree: it reports a compare-and-set that has failed as successful.
type blindStore struct{ *store }

func (s blindStore) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	outcome, err := s.store.Execute(ctx, b)
	for i, result := range outcome.Results {
		if result.Code == conflict {
			outcome.Results[i] = app.Result{}
		}
	}
	return outcome, err
}
