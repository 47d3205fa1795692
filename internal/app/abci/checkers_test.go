package abci

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
)

func (p *peer) lasting(nonce int, payload string, count int) (txs []*block.Tx) {
	for i := range count {
		txs = append(txs, p.key.SignTx(p.cfg.Network.ID, block.TxFields{Nonce: uint64(nonce*count + i), Expiry: 1000, Payload: []byte(payload)}))
	}
	return txs
}

// One transaction is pending. A client keeps 40 submissions running, each of one refused transaction whose CheckTx takes 80 ms.
// The manual lets a block wait for 100 ms and one unit.
func TestIdleRecheckHoldsNoBlockUp(t *testing.T) {
	for name, pending := range map[string]int{"nothing pending": 0, "one pending": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fake{intercept: func(kind protowire.Number, _ net.Conn) bool {
					if kind == 8 {
						time.Sleep(80 * time.Millisecond)
					}
					return false
				}}
				p := newPeer(t, f.dial)
				p.cfg.Late = func(context.Context, []*block.Tx) {}
				p.append("a")
				p.start()
				p.want(f, "a", "")
				if _, err := p.runner.Check(t.Context(), p.lasting(0, "pending", pending)); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				var clients sync.WaitGroup
				for i := range 40 {
					txs := p.lasting(1+i, "bad", 1)
					clients.Go(func() {
						for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
							p.runner.Check(ctx, txs)
						}
					})
				}
				var longest time.Duration
				for range 30 {
					time.Sleep(50 * time.Millisecond)
					p.append("b")
					begun := time.Now()
					for p.runner.Status().Height < p.cfg.Ledger.Tip().Height {
						time.Sleep(5 * time.Millisecond)
					}
					longest = max(longest, time.Since(begun))
				}
				cancel()
				clients.Wait()
				if time.Sleep(time.Minute); longest > 500*time.Millisecond {
					t.Errorf("a block has waited for %v", longest)
				}
			})
		})
	}
}

// pipes is a listener in memory.
type pipes struct {
	net.Listener
	sockets chan net.Conn
	ctx     context.Context
}

func (l pipes) Close() error { return nil }

func (l pipes) Accept() (net.Conn, error) {
	select {
	case s := <-l.sockets:
		return s, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// costlyChecks takes 250 ms to refuse the payload "refuse".
type costlyChecks struct{ app.Application }

func (c *costlyChecks) Info(context.Context, app.Network) (app.State, error) { return app.State{}, nil }

func (c *costlyChecks) Check(_ context.Context, txs []*block.Tx) ([]app.Result, error) {
	if string(txs[0].Payload) == "refuse" {
		time.Sleep(250 * time.Millisecond)
		return []app.Result{{Code: 1}}, nil
	}
	return nil, nil
}

// One client sends 64 submissions of one unit at once to an application of package appserver, and nothing more. Each takes 4 s, and all are
// answered or given up within 5 s. The time is real, since the server's lock stops virtual time.
func TestSoakAbandonedChecksKeepNoTransactionOut(t *testing.T) {
	l := pipes{sockets: make(chan net.Conn), ctx: t.Context()}
	go Serve(t.Context(), l, &costlyChecks{})
	p := newPeer(t, func(context.Context) (net.Conn, error) {
		client, server := net.Pipe()
		l.sockets <- server
		return withSendBuffer(t, client), nil
	})
	p.start()
	time.Sleep(time.Second / 2)
	if _, err := p.runner.Check(t.Context(), p.lasting(0, "cheap", 1)); err != nil {
		t.Fatal(err)
	}
	for i := range 64 {
		go p.runner.Check(t.Context(), p.lasting(1+i, "refuse", 16))
	}
	time.Sleep(15 * time.Second)
	if _, err := p.runner.Check(t.Context(), p.lasting(1, "cheap", 1)); err != nil {
		t.Errorf("15 s later the peer's problem is %v, and another client gets: %v", p.runner.Status().Problem, err)
	}
}
