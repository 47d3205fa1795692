//go:build linux

package deploy

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/ledgers"
)

// load submits transactions to peers, and remembers those that are acknowledged.
type load struct {
	stop func()

	mu           sync.Mutex
	acknowledged []block.ID // guarded by mu
}

// startLoad submits 25 transactions a second to each of the peers at the addresses that a function returns. A transaction that
// a peer does not acknowledge is given up.
func startLoad(t *testing.T, addrs func() []string) *load {
	t.Helper()
	first := api.Dial(addrs()[0])
	defer first.Close()
	status, err := first.Status(t.Context())
	must(t, err)
	genesis, err := block.ParseID(status.GenesisId)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l, key := &load{stop: func() { cancel(); running.Wait() }}, sig.Generate()
	t.Cleanup(l.stop)
	running.Go(func() {
		clients := map[string]*api.Client{}
		for tick := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-tick {
			for _, addr := range addrs() {
				if clients[addr] == nil {
					clients[addr] = api.Dial(addr)
					defer clients[addr].Close()
				}
				client := clients[addr]
				tx := key.SignTx(genesis, block.TxFields{Nonce: rand.Uint64(), Expiry: status.Height + 9000, Payload: make([]byte, 250)})
				running.Go(func() { l.submit(ctx, client, tx) })
			}
		}
	})
	return l
}

func (l *load) submit(ctx context.Context, to *api.Client, tx *block.Tx) {
	if verdicts, err := to.Submit(ctx, tx); err == nil && verdicts[0].Status == api.StatusAccepted {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.acknowledged = append(l.acknowledged, tx.ID())
	}
}

// count returns the number of acknowledged transactions.
func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acknowledged)
}

// await waits until so many more transactions are acknowledged.
func (l *load) await(t *testing.T, more int) {
	t.Helper()
	want := l.count() + more
	testkit.WaitNoError(t, "transactions are acknowledged", func() error {
		if got := l.count(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

// check ends the load, and checks that the ledgers agree and have each acknowledged transaction once. It returns the longest time
// between two blocks.
func (l *load) check(t *testing.T, addrs []string) (longest time.Duration) {
	t.Helper()
	l.stop()
	var peers []ledgers.Peer
	for _, addr := range addrs {
		client := api.Dial(addr)
		defer client.Close()
		peers = append(peers, ledgers.Peer{Name: addr, Client: client})
	}
	must(t, ledgers.Quiet(t.Context(), peers, hang, func(uint32) {}))
	agree, err := ledgers.Agree(t.Context(), peers, hang)
	must(t, err)
	present, err := ledgers.Present(t.Context(), peers, l.acknowledged)
	must(t, err)
	if !agree.OK() || !present.OK() {
		t.Errorf("of %d acknowledged transactions: %q %q", l.count(), agree.Problems, present.Problems)
	}
	var last time.Time
	for b, err := range peers[0].Client.Watch(t.Context(), &apipb.WatchBlocksRequest{From: 1}) {
		must(t, err)
		made, err := time.Parse(time.RFC3339Nano, b.Header.Time)
		must(t, err)
		if !last.IsZero() {
			longest = max(longest, made.Sub(last))
			if made.Sub(last) > time.Second {
				t.Logf("block %d came at %s, after %v", b.Header.Height, made.Format(time.StampMilli), made.Sub(last).Round(time.Millisecond))
			}
		}
		if last = made; b.Header.Height >= agree.Height {
			break
		}
	}
	t.Logf("%d ledgers have %d acknowledged transactions in %d blocks; the longest time between two was %v", len(peers), l.count(), agree.Height, longest.Round(time.Millisecond))
	return longest
}
