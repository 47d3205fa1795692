package node_test

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/api/cause"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/refusal"
	"grapevine/mempool"
	"grapevine/node"
)

// contractApp follows ABCI's rules. As in the Cosmos SDK, a check does not run the transaction's messages, and is far cheaper than its execution.
type contractApp struct {
	testapp.App
	perTx, perBlock   time.Duration
	executed, largest atomic.Int64
	begun             atomic.Pointer[time.Time] // of the running block; nil: there is none
}

func (a *contractApp) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	time.Sleep(time.Duration(len(txs)) * 500 * time.Microsecond)
	return nil, nil
}

func (a *contractApp) Recheck(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	time.Sleep(time.Duration(len(txs)) * 200 * time.Microsecond)
	return nil, nil
}

func (a *contractApp) CheckState() uint64 { return 1 + a.State().Height }

func (a *contractApp) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	a.begun.Store(new(time.Now()))
	defer a.begun.Store(nil)
	select {
	case <-time.After(cmp.Or(a.perBlock, 10*time.Millisecond) + time.Duration(len(b.Txs))*a.perTx):
	case <-ctx.Done():
		return app.Outcome{}, ctx.Err()
	}
	a.executed.Add(int64(len(b.Txs)))
	a.largest.Store(max(a.largest.Load(), int64(len(b.Txs))))
	return a.App.Execute(ctx, b)
}

// progress includes the finished transactions of the running block, so that it does not matter where a measurement ends.
func (a *contractApp) progress() int64 {
	txs := a.executed.Load()
	if begun := a.begun.Load(); begun != nil {
		spentOnTxs := max(time.Since(*begun)-a.perBlock, 0)
		txs += int64(spentOnTxs / a.perTx)
	}
	return txs
}

const contractCost = 25 * time.Millisecond // 40 transactions a second

// overload describes a network whose first peers are its orderers, and its clients.
type overload struct {
	orderers     int
	costs        []time.Duration // of a transaction, by peer; 0: it has no application
	blockCost    time.Duration   // of a block, besides its transactions; 0: 10 ms
	entries      []int           // the peers that get a request at each interval
	count        int             // of the transactions in a request
	interval     time.Duration
	seconds      int
	blockTimeout time.Duration
	spacing      time.Duration // the rule min_block_interval
}

// overloadRun has what was seen once a second.
type overloadRun struct {
	notReady          []int         // seconds, by peer
	backlog           time.Duration // the most work that was accepted, and not executed by orderer 0
	executed          int64         // by orderer 0
	accepted, refused atomic.Int64
}

func (o overload) start(t *testing.T) (*testNetwork, []contractApp) {
	apps := make([]contractApp, len(o.costs))
	configure := func(i int, c *node.Config) {
		c.Cutter.Timeout = cmp.Or(o.blockTimeout, c.Cutter.Timeout)
		apps[i].perTx = o.costs[i]
		apps[i].perBlock = o.blockCost
		if o.costs[i] > 0 {
			c.App = &apps[i]
		}
	}

	var w *testNetwork
	if o.orderers == 1 {
		w = newTestNetwork(t, len(apps), configure)
	} else {
		ordering := raftOrdering(o.orderers)
		ordering.Type = "bft"
		w = newNetworkConfigured(t, len(apps), ordering, configure)
	}
	for i := range apps {
		w.awaitReadyAt(i)
	}
	if o.spacing > 0 {
		w.commit(0, w.change(0, spaceBlocks(o.spacing)), time.Minute)
	}
	return w, apps
}

// offer sends the requests until ctx is done.
func (o overload) offer(ctx context.Context, w *testNetwork, r *overloadRun) {
	var requests sync.WaitGroup
	defer requests.Wait()
	for ctx.Err() == nil {
		for _, i := range o.entries {
			txs := make([]*block.Tx, o.count)
			for k := range txs {
				txs[k] = w.tx("call")
			}
			requests.Go(func() { r.submit(ctx, w, i, txs) })
		}
		select {
		case <-time.After(o.interval):
		case <-ctx.Done():
		}
	}
}

func (r *overloadRun) submit(ctx context.Context, w *testNetwork, peer int, txs []*block.Tx) {
	verdicts, _ := w.nodes[peer].Submit(ctx, txs)
	for _, v := range verdicts {
		if v.Status == mempool.Accepted {
			r.accepted.Add(1)
			continue
		}
		if ctx.Err() != nil {
			return
		}
		r.refused.Add(1)
		if code := cause.Code(block.KindPayload, v.Err); code != refusal.Busy && code != refusal.AppUnavailable {
			w.t.Errorf("the refusal is not temporary: %v", v.Err)
		}
	}
}

func (o overload) run(t *testing.T) *overloadRun {
	r := &overloadRun{notReady: make([]int, len(o.costs))}
	synctest.Test(t, func(t *testing.T) {
		w, apps := o.start(t)
		defer w.stop()
		var clients sync.WaitGroup
		defer clients.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		clients.Go(func() { o.offer(ctx, w, r) })

		for range o.seconds {
			time.Sleep(time.Second)
			for i, n := range w.nodes {
				if n.Ready() != nil {
					r.notReady[i]++
				}
			}
			r.executed = apps[0].progress()
			r.backlog = max(r.backlog, time.Duration(r.accepted.Load()-apps[0].executed.Load())*o.costs[0])
		}
		t.Logf("in %d s: %d accepted, %d refused, %d executed, largest block %d, backlog %v, seconds not ready %v",
			o.seconds, r.accepted.Load(), r.refused.Load(), r.executed, apps[0].largest.Load(), r.backlog, r.notReady)
	})
	return r
}

// wantBackPressure runs an overload, during which the orderers must stay ready, busy, and close to the chain.
func (o overload) wantBackPressure(t *testing.T) *overloadRun {
	r := o.run(t)
	o.wantReadyAndBusy(t, r)
	testkit.AtMost(t, "largest backlog", r.backlog, 10*time.Second-time.Millisecond)
	return r
}

func (o overload) wantReadyAndBusy(t *testing.T, r *overloadRun) {
	if slices.Max(r.notReady[:o.orderers]) > 0 {
		t.Errorf("the peers were not ready for %v seconds", r.notReady)
	}
	capacity := int64(o.seconds) * int64(time.Second/o.costs[0])
	testkit.AtLeast(t, "executed transactions", r.executed, capacity*9/10)
}

// twiceTheCapacity returns the overload of equal orderers through one further peer.
func twiceTheCapacity(orderers int, costAtEntry time.Duration) overload {
	costs := append(slices.Repeat([]time.Duration{contractCost}, orderers), costAtEntry)
	return overload{orderers: orderers, costs: costs, entries: []int{orderers}, count: 40, interval: time.Second / 2, seconds: 120}
}

// Clients offer twice what the equal applications can execute. A load balancer must still find a ready peer.
func TestLargeOverloadLeavesAPeerReady(t *testing.T) {
	o := twiceTheCapacity(4, contractCost)
	o.entries = []int{0, 1, 2, 3}
	o.count = 10
	o.wantBackPressure(t)
}

// One request has 2,000 valid transactions, so a single block takes more than 5 s.
func TestLargeOverloadByOneRequest(t *testing.T) {
	o := twiceTheCapacity(4, contractCost)
	o.count = 2000
	o.interval = time.Hour
	o.seconds = 60
	if r := o.run(t); slices.Max(r.notReady) > 0 {
		t.Errorf("the peers were not ready for %v seconds", r.notReady)
	}
}

// The clients use a peer with a faster machine, or one without an application.
func TestLargeOverloadThroughAFasterPeer(t *testing.T) {
	for name, cost := range map[string]time.Duration{"faster": contractCost / 3, "none": 0} {
		t.Run(name, func(t *testing.T) { twiceTheCapacity(4, cost).wantBackPressure(t) })
	}
}

func TestLargeOverloadWithABlockEachSecond(t *testing.T) {
	o := twiceTheCapacity(1, 0)
	o.blockTimeout = time.Second
	o.seconds = 60
	o.wantBackPressure(t)
}

// This is the interval of the manual's Cosmos SDK chain. The first block alone has 10 s of work, before any cost is known.
func TestLargeOverloadWithABlockEveryFiveSeconds(t *testing.T) {
	o := twiceTheCapacity(4, 0)
	o.spacing = 5 * time.Second
	r := o.run(t)

	o.wantReadyAndBusy(t, r)
	remaining := time.Duration(r.accepted.Load()-r.executed) * contractCost
	testkit.AtMost(t, "backlog at the end", remaining, 10*time.Second-time.Millisecond)
}

// The orderer's overload does not hide a replica that is slower still.
func TestLargeOverloadOfTheOnlyOrderer(t *testing.T) {
	o := twiceTheCapacity(1, 0)
	o.costs = append(o.costs, 3*contractCost)
	o.seconds = 40
	if r := o.wantBackPressure(t); r.notReady[2] < o.seconds/2 {
		t.Errorf("the slow replica was not ready for only %d s", r.notReady[2])
	}
}

func TestLargeOverloadOfHalfTheOrderersRefusesNothing(t *testing.T) {
	o := twiceTheCapacity(4, 0)
	o.costs[2], o.costs[3] = time.Millisecond, time.Millisecond
	o.seconds = 20
	if r := o.run(t); r.refused.Load() > 0 || r.notReady[0] == 0 {
		t.Errorf("%d transactions were refused, and the peers were not ready for %v seconds", r.refused.Load(), r.notReady)
	}
}

// Transactions are cheap, but the application needs 200 ms to commit a block. It keeps up only if the leader cuts fewer, larger blocks.
func TestLargeCostlyCommitsGetFewerBlocks(t *testing.T) {
	o := overload{
		orderers:  4,
		costs:     slices.Repeat([]time.Duration{time.Millisecond}, 4),
		blockCost: 200 * time.Millisecond,
		entries:   []int{1},
		count:     2,
		interval:  50 * time.Millisecond,
		seconds:   20,
	}
	r := o.run(t)

	const offered = 800
	testkit.AtMost(t, "refused transactions", r.refused.Load(), 0)
	testkit.AtLeast(t, "executed transactions", r.executed, offered*9/10)
}

// The only orderer has reported an overload, which must not close the other peers' intake for ever.
func TestLargeOverloadEndsWithItsOrderer(t *testing.T) {
	for name, end := range map[string]func(*testNetwork){
		"it stops":              func(w *testNetwork) { w.stopNode(0) },
		"its application hangs": func(*testNetwork) { time.Sleep(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, _ := overload{orderers: 1, costs: []time.Duration{time.Hour, 0}}.start(t)
				defer w.stop()
				isAccepted := func() bool {
					time.Sleep(time.Second)
					verdicts, err := w.nodes[1].Submit(t.Context(), []*block.Tx{w.tx("call")})
					return err == nil && verdicts[0].Status == mempool.Accepted
				}

				w.waitFor(10*time.Second, "payloads are refused", func() bool { return !isAccepted() })
				w.commit(1, w.change(0, chain.Step{Action: chain.SetMaxBlockTxs, Value: 50}), time.Second)
				end(w)
				w.waitFor(10*time.Second, "payloads are accepted", isAccepted)
			})
		})
	}
}
