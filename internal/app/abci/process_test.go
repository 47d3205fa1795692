package abci

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
)

// lockedServer is like CometBFT's socket server: one lock covers the requests of all connections, and a request runs to its end even if
// its connection is lost. Its methods do not overlap. It accepts every proposal.
type lockedServer struct {
	t       *testing.T
	lock    chan struct{}
	methods map[method]func(request message) message
	isCut   atomic.Bool // no connection can be opened
	// flushesAtOnce means that Flush does not wait for the lock, as in package appserver.
	flushesAtOnce bool
}

func newLockedServer(t *testing.T, methods map[method]func(message) message) *lockedServer {
	methods[processProposal] = func(message) message { return message{}.number(proposalStatus, proposalAccepted) }
	return &lockedServer{t: t, lock: make(chan struct{}, 1), methods: methods}
}

func (s *lockedServer) dial(context.Context) (net.Conn, error) {
	if s.isCut.Load() {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		r, w := bufio.NewReader(server), bufio.NewWriter(server)
		for kind, request, err := readFrame(r); err == nil; kind, request, err = readFrame(r) {
			if w.Write(appendFrame(nil, kind+1, s.answer(kind, request))); kind == flush.request {
				w.Flush()
			}
		}
	}()
	return withSendBuffer(s.t, client), nil
}

func (s *lockedServer) answer(kind protowire.Number, request message) message {
	if kind == flush.request && s.flushesAtOnce {
		return nil
	}

	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	for m, do := range s.methods {
		if m.request == kind {
			return do(request)
		}
	}
	return nil
}

// kill ends a peer without the time to finish its block.
func (s *lockedServer) kill(p *peer) {
	s.isCut.Store(true)
	p.cfg.App.(*Client).Close()
	p.stop()
	s.isCut.Store(false)
}

func infoOf(height uint64, hash int) message {
	return message{}.number(infoHeight, height).text(infoHash, strconv.Itoa(hash))
}

func heightOf(request message) uint64 { return nested(request, blockHeight).number }

// outcomeOf answers FinalizeBlock with one result for all transactions, and counts them.
func outcomeOf(request, result message) (m message, txs int) {
	request.each(func(f field) error {
		if f.id == blockTx {
			m, txs = m.bytes(finalizedResult, result), txs+1
		}
		return nil
	})
	return m, txs
}

// wantBalanceOrStop fails if the peer is ready and answers a query with another balance.
func (p *peer) wantBalanceOrStop(want int) {
	p.t.Helper()
	time.Sleep(time.Minute)
	answer, height, err := p.runner.Query(p.t.Context(), p.t.Context(), app.Query{}, 0)
	if p.runner.Status().Problem == nil && string(answer.Data) != strconv.Itoa(want) {
		p.t.Errorf("the peer is ready, and serves the balance %s at height %d (%v): want %d", answer.Data, height, err, want)
	}
}

// The application is built like CometBFT's kvstore: FinalizeBlock replaces the staged transactions and sets the height and the hash,
// and Commit applies the staged ones. Each transaction is a deposit of 1. Only the peer is killed, and the Commit succeeds.
func TestCommitOfAKilledPeerIsNotAppliedTwice(t *testing.T) {
	for _, isKilled := range []bool{false, true} {
		t.Run(fmt.Sprint("killed=", isKilled), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var height uint64
				var balance, staged, hash int
				s := newLockedServer(t, map[method]func(message) message{
					info:  func(message) message { return infoOf(height, hash) },
					query: func(message) message { return message{}.text(answerData, strconv.Itoa(balance)) },
					finalizeBlock: func(request message) (m message) {
						m, staged = outcomeOf(request, nil)
						height, hash = heightOf(request), balance+staged
						return m.text(finalizedHash, strconv.Itoa(hash))
					},
					commit: func(message) message {
						time.Sleep(10 * time.Millisecond)
						balance += staged
						return nil
					},
				})
				p := newPeer(t, s.dial)
				p.append("deposit")
				p.start()
				if time.Sleep(5 * time.Millisecond); isKilled {
					s.kill(p)
				}
				p.start()
				p.wantBalanceOrStop(1)
			})
		})
	}
}

// resettable is a connection whose end is a reset, as from a firewall that has lost its table, and not the other side's close.
type resettable struct{ net.Conn }

func (r resettable) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	if err == io.EOF {
		err = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	}
	return n, err
}

func (r resettable) Write(p []byte) (int, error) {
	n, err := r.Conn.Write(p)
	if err == io.ErrClosedPipe {
		err = &net.OpError{Op: "write", Net: "tcp", Err: syscall.ECONNRESET}
	}
	return n, err
}

// resetAtWrite is a connection that has been reset if isReset is set. Linux reports that to one system call, here the write, and gives
// the read an ordinary end. The reader is the faster one.
type resetAtWrite struct {
	net.Conn
	isReset *atomic.Bool
	closed  context.Context
	close   func()
	peer    net.Conn
}

func (r resetAtWrite) Close() error { r.close(); return r.Conn.Close() }

func (r resetAtWrite) Write(p []byte) (int, error) {
	if !r.isReset.Load() {
		return r.Conn.Write(p)
	}
	r.peer.Close()
	<-r.closed.Done()
	return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.ECONNRESET}
}

func TestResetThatOnlyAWriteSeesIsNoRestart(t *testing.T) {
	f, isReset := &fake{}, new(atomic.Bool)
	c, _ := connect(t, func(ctx context.Context) (net.Conn, error) {
		socket, err := f.dial(ctx)
		if len(f.sockets) != 4 { // the first sentinel
			return socket, err
		}
		closed, cancel := context.WithCancel(t.Context())
		return resetAtWrite{socket, isReset, closed, cancel, f.sockets[3]}, err
	}, t.TempDir())
	execute(t, c, blockOf(1, "a"))
	isReset.Store(true)
	_, err := c.Info(t.Context(), network)
	wantError(t, err, "closed the connection")
	wantRestart(t, c, f)
}

// The application is on another machine. The network resets the connections during FinalizeBlock, and the process continues.
func TestResetConnectionsAreNoRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := slowFake(time.Second)
		p := newPeer(t, func(ctx context.Context) (net.Conn, error) {
			socket, err := f.dial(ctx)
			return resettable{socket}, err
		})
		p.append("a")
		p.start()
		time.Sleep(time.Second / 2)
		f.mu.Lock()
		for _, s := range f.sockets {
			s.Close()
		}
		f.mu.Unlock()
		time.Sleep(time.Minute)
		if s := p.runner.Status(); s.Problem == nil && f.saved() != "a" {
			t.Errorf("the peer is ready at height %d, and the application has saved %q", s.Height, f.saved())
		}
	})
}

// Each small transaction has a result of 64 KiB, so that the response to FinalizeBlock can exceed 100 MiB. The node stores the first 16 MiB.
func TestLargeResultsOfSmallTransactionsStopNoReplica(t *testing.T) {
	for _, count := range []int{300, 1700} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var height, finalized uint64
				result := message{}.bytes(txData, make([]byte, app.MaxData))
				s := newLockedServer(t, map[method]func(message) message{
					info: func(message) message { return infoOf(height, 0) },
					finalizeBlock: func(request message) message {
						m, _ := outcomeOf(request, result)
						finalized = heightOf(request)
						return m.text(finalizedHash, "0")
					},
					commit: func(message) message { height = finalized; return nil },
				})
				p := newPeer(t, s.dial)
				p.append(slices.Repeat([]string{"get"}, count)...)
				p.start()
				record, err := p.runner.Results(t.Context(), 1)
				if err != nil {
					t.Fatal(err)
				}
				for i := range count { // the same whether or not the response is abridged
					if r, isKept := record.Result(i), i < app.MaxBlockResults/app.MaxData; r.Truncated == isKept || isKept != (len(r.Data) == app.MaxData) {
						t.Fatalf("result %d has %d bytes, and is truncated: %v", i, len(r.Data), r.Truncated)
					}
				}
			})
		})
	}
}

// Blocks need a third of the application's time. One client repeats a costly query, on one or two connections. The manual gives queries
// about half of the time while blocks wait, so the application must stay near the tip.
func TestLargeCostlyQueriesLeaveBlocksTheirHalf(t *testing.T) {
	const interval, blockCost, duration = 600 * time.Millisecond, 200 * time.Millisecond, 10 * time.Minute
	for _, c := range []struct {
		connections int
		cost        time.Duration
	}{{1, 4500 * time.Millisecond}, {2, 4500 * time.Millisecond}, {1, 12 * time.Second}} {
		t.Run(fmt.Sprintf("%d of %v", c.connections, c.cost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var height, finalized uint64
				s := newLockedServer(t, map[method]func(message) message{
					info:  func(message) message { return infoOf(height, 0) },
					query: func(message) message { time.Sleep(c.cost); return nil },
					finalizeBlock: func(request message) message {
						time.Sleep(blockCost)
						finalized = heightOf(request)
						return message{}.text(finalizedHash, "0").bytes(finalizedResult, nil)
					},
					commit: func(message) message { height = finalized; return nil },
				})
				p := newPeer(t, s.dial)
				p.start()
				ctx, cancel := context.WithCancel(t.Context())
				var clients sync.WaitGroup
				for range c.connections {
					clients.Go(func() {
						for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
							p.runner.Query(ctx, ctx, app.Query{}, 0)
						}
					})
				}
				for range duration / interval {
					p.append("a")
					time.Sleep(interval)
				}
				status, tip := p.runner.Status(), p.cfg.Ledger.Tip().Height
				cancel()
				clients.Wait()
				time.Sleep(duration)
				if t.Logf("height %d of %d", status.Height, tip); time.Duration(tip-status.Height)*interval > time.Minute {
					t.Errorf("after %v the application is at height %d of %d: %v", duration, status.Height, tip, status.Problem)
				}
			})
		})
	}
}
