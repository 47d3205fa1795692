package ordering

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/cutting"
)

// testPeers is a cutting.Peers whose confirmed height the test sets.
type testPeers struct {
	mu        sync.Mutex
	confirmed uint64
	changed   chan struct{}
	polls     int
}

func (p *testPeers) Network() cutting.Network {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cutting.Network{Neighbours: 3, FullMesh: true, Confirmed: p.confirmed}
}

func (p *testPeers) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

func (p *testPeers) Poll() { p.polls++ }

func (p *testPeers) confirm(height uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.changed)
	p.confirmed, p.changed = height, make(chan struct{})
}

// The orderer gets 21 small blocks ahead of its peers. Then it cuts one block a second, until they confirm.
func TestSoloWaitsForItsPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, peers := newBench(t), &testPeers{changed: make(chan struct{})}
		b.cfg.Lock, b.cfg.Peers, b.cfg.Cutter = MemoryLock(b.net.ID()), peers, CutterConfig{MaxTxs: 1}
		stop := b.run(t)
		for nonce := range uint64(25) {
			b.offer(t, nonce)
		}
		const confirmedAt = 2010 * time.Millisecond
		wait(confirmedAt)
		peers.confirm(23)
		wait(time.Minute)
		wantStop(t, stop())
		if want := append(make([]time.Duration, 21), time.Second, 2*time.Second, confirmedAt, confirmedAt); !slices.Equal(b.times(), want) {
			t.Errorf("proposed at %v, want %v", b.times(), want)
		}
		if peers.polls < 2 || peers.polls > 100 {
			t.Errorf("%d polls in two seconds of waiting and a minute without transactions", peers.polls)
		}
	})
}

func TestTimeoutOrSettleKeepsTheTimer(t *testing.T) {
	for cfg, want := range map[CutterConfig]time.Duration{
		{}: 0, {Timeout: DefaultTimeout}: DefaultTimeout, {Settle: -1}: DefaultTimeout, {Settle: time.Millisecond}: DefaultTimeout,
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t)
			b.cfg.Lock, b.cfg.Cutter = MemoryLock(b.net.ID()), cfg
			stop := b.run(t)
			b.offer(t, 1)
			wait(time.Minute)
			wantStop(t, stop())
			if !slices.Equal(b.times(), []time.Duration{want}) {
				t.Errorf("%+v: proposed at %v, want one block at %v", cfg, b.times(), want)
			}
		})
	}
}

// In a network of an earlier release the budget allows four blocks a second, from the start on, and the log names the remedy once.
func TestRestartedSoloKeepsToTheSustainedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		rules := *chain.FromGenesis(b.net.Genesis)
		rules.Limits.MaxLifetime = 1000 // bursts of 100 blocks
		b.cfg.Lock, b.cfg.State = MemoryLock(b.net.ID()), func() *chain.State { return chain.New(&rules).WithTip(b.Tip()) }
		stop := b.run(t)
		for nonce := range uint64(104) {
			if nonce == 100 {
				wantStop(t, stop())
				stop = b.run(t)
			}
			b.offer(t, nonce)
			for synctest.Wait(); b.Tip().Height <= nonce; {
				wait(10 * time.Millisecond)
			}
		}
		wantStop(t, stop())
		if times := b.times(); times[99] != 0 || times[103] != time.Second {
			t.Errorf("the burst has ended at %v, and four more blocks at %v: want 0s and 1s", times[99], times[103])
		}
		if got := strings.Count(b.log.String(), "--set max_lifetime=100000"); got != 1 {
			t.Errorf("the log says %q", b.log.String())
		}
	})
}

// After a large block that took long, the next one leaves out what has just arrived, and that is cut later without further arrivals.
func TestBusySoloLetsTransactionsSettle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.cfg.Lock, b.cfg.Peers = MemoryLock(b.net.ID()), &testPeers{confirmed: 100}
		b.append = func(bl *block.Block) error {
			if bl.Height == 1 {
				time.Sleep(80 * time.Millisecond) // a quarter of it counts, so that the interval is 80 ms, and the settling 40 ms
			}
			return b.testLedger.append(bl)
		}
		b.pool.Offer(time.Now(), []*block.Tx{b.net.key.SignTx(b.net.ID(), block.TxFields{Expiry: 1000, Payload: make([]byte, block.CodedAbove)})})
		stop := b.run(t)
		b.offer(t, 1)
		wait(75 * time.Millisecond)
		b.offer(t, 2)
		wait(time.Minute)
		wantStop(t, stop())
		if want := []time.Duration{0, 80 * time.Millisecond, 120 * time.Millisecond}; b.blocks() != "1:1 2:1 3:1" || !slices.Equal(b.times(), want) {
			t.Errorf("blocks %q are proposed at %v, want three at %v", b.blocks(), b.times(), want)
		}
	})
}
