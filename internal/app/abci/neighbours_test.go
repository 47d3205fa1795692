package abci

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
)

// One request has 80 cheap transactions, and then 256 whose CheckTx takes 50 ms each.
func TestCostlyEndOfABatchKeepsThePeerReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks atomic.Int64
		f := &fake{intercept: func(kind protowire.Number, _ net.Conn) bool {
			if kind == 8 && checks.Add(1) > 16+64 {
				time.Sleep(50 * time.Millisecond)
			}
			return false
		}}
		p := newPeer(t, f.dial)
		p.append("a")
		p.start()
		p.want(f, "a", "")
		var txs []*block.Tx
		for i := range 16 + 64 + 256 { // all are refused, so they cost their sender nothing
			txs = append(txs, p.key.SignTx(p.cfg.Network.ID, block.TxFields{Nonce: uint64(i), Expiry: 100, Payload: []byte("bad")}))
		}
		go p.runner.Check(t.Context(), txs)
		time.Sleep(100 * time.Millisecond)
		p.append("b")
		time.Sleep(12 * time.Second)
		if s := p.runner.Status(); s.Problem != nil || s.Height != 2 {
			t.Errorf("12 s after block 2 the application is at height %d, and the problem is: %v", s.Height, s.Problem)
		}
		time.Sleep(time.Minute)
	})
}

// buffered takes small writes at once, as a socket does.
type buffered struct {
	net.Conn
	writes chan []byte
}

func (b buffered) Write(p []byte) (int, error) {
	b.writes <- bytes.Clone(p)
	return len(p), nil
}

func withSendBuffer(t *testing.T, socket net.Conn) net.Conn {
	b := buffered{socket, make(chan []byte, 256)}
	go func() {
		for {
			select {
			case p := <-b.writes:
				socket.Write(p)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return b
}

// One client sends 64 queries of 4 s at once, and nothing more. All are answered or given up within 5 s.
func TestAbandonedQueriesKeepNoQueryOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst = 64
		var queries atomic.Int64
		f := &fake{intercept: func(kind protowire.Number, _ net.Conn) bool {
			if kind == 6 && queries.Add(1) <= burst {
				time.Sleep(4 * time.Second)
			}
			return false
		}}
		p := newPeer(t, func(ctx context.Context) (net.Conn, error) {
			socket, err := f.dial(ctx)
			return withSendBuffer(t, socket), err
		})
		p.start()
		p.want(f, "", "")
		for range burst {
			go p.runner.Query(t.Context(), t.Context(), app.Query{Data: []byte("costly")}, 0)
		}
		time.Sleep(3 * time.Minute)
		if _, _, err := p.runner.Query(t.Context(), t.Context(), app.Query{Data: []byte("cheap")}, 0); err != nil {
			t.Errorf("3 min later the peer's problem is %v, and another client gets: %v", p.runner.Status().Problem, err)
		}
		time.Sleep(10 * time.Minute)
	})
}

// A peer of release 0.4.0 has recorded block 1 as uncommitted, and stops during FinalizeBlock. The application is not restarted at the upgrade.
func TestBlockNotedByAnEarlierReleaseIsNotSentTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{staged: []string{"a"}, finalized: 1}
		p := newPeer(t, f.dial)
		if err := os.WriteFile(filepath.Join(p.home, "notes"), []byte{7: 1}, 0o600); err != nil {
			t.Fatal(err)
		}
		p.append("a")
		p.start()
		p.want(f, "", remedy)
	})
}
