package client_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/client"
	"grapevine/internal/test/testkit"
)

// streams has both kinds of streams, as the payloads that they yield from a height on.
var streams = map[string]func(context.Context, *client.Client, uint64) iter.Seq2[string, error]{
	"blocks": func(ctx context.Context, c *client.Client, from uint64) iter.Seq2[string, error] {
		return func(yield func(string, error) bool) {
			c.Blocks(ctx, from)(func(b *block.Block, err error) bool {
				if err != nil {
					return yield("", err)
				}
				return yield(string(b.Txs[0].Payload), nil)
			})
		}
	},
	"txs": func(ctx context.Context, c *client.Client, from uint64) iter.Seq2[string, error] {
		return func(yield func(string, error) bool) {
			c.Txs(ctx, client.Cursor{Height: from}, client.Filter{})(func(b client.Batch, err error) bool {
				if err != nil {
					return yield("", err)
				}
				return yield(string(b.Entries[0].Payload), nil)
			})
		}
	},
}

func TestStreamsHaveNoGapOrRepeat(t *testing.T) {
	for name, stream := range streams {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, "test", "a", "b", "c")
				n.grow("1")
				n.add("pruned")
				next, stop := iter.Pull2(stream(t.Context(), n.client("pruned", "a", "b", "c"), 0))
				defer stop()
				want := func(payload string, within time.Duration) {
					t.Helper()
					start := time.Now()
					if got, err, _ := next(); got != payload || err != nil || time.Since(start) > within {
						t.Fatalf("got %q, %v after %v, want %s", got, err, time.Since(start), payload)
					}
				}
				want("1", 0)
				for i, step := range []struct {
					peer   string
					fault  func(*peer)
					within time.Duration
				}{{"a", (*peer).kill, 0}, {"b", (*peer).cut, 6 * time.Second}, {"pruned", (*peer).hang, 10 * time.Second}} {
					n.set(step.peer, step.fault)
					n.grow(fmt.Sprint(i + 2))
					want(fmt.Sprint(i+2), step.within)
				}

				// An outage of all peers after a long silence.
				time.AfterFunc(2*patience, func() {
					for _, name := range []string{"b", "c", "pruned"} {
						n.set(name, (*peer).kill)
					}
					n.grow("5")
					time.Sleep(patience / 2)
					n.set("a", (*peer).restart)
				})
				want("5", 3*patience)
				n.set("a", (*peer).kill)
				if _, err, _ := next(); err == nil || errors.Is(err, client.ErrPruned) {
					t.Errorf("without peers: %v", err)
				}
			})
		})
	}
}

func TestStreamsDoNotSkipPrunedBlocks(t *testing.T) {
	for name, stream := range streams {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, "test")
			n.grow("1")
			n.add("a")
			n.add("b")
			n.grow("2")
			next, stop := iter.Pull2(stream(t.Context(), n.client("a", "b"), 1))
			defer stop()
			start := time.Now()
			if got, err, _ := next(); !errors.Is(err, client.ErrPruned) || !strings.Contains(err.Error(), "the lowest is 2") || time.Since(start) > 0 {
				t.Errorf("%s: got %q, %v after %v", name, got, err, time.Since(start))
			}
		})
	}
}

func TestStreamsDoNotContinueOnAnotherBranch(t *testing.T) {
	for name, stream := range streams {
		synctest.Test(t, func(t *testing.T) {
			n, fork := newNetwork(t, "test", "a"), newNetwork(t, "test", "x")
			n.grow("1")
			fork.grow("other 1")
			fork.grow("other 2")
			n.peers["x"] = fork.peers["x"]
			next, stop := iter.Pull2(stream(t.Context(), n.client("a", "x"), 1))
			defer stop()
			next()
			n.set("a", (*peer).kill)
			if got, err, _ := next(); err == nil || !strings.Contains(err.Error(), "another chain") {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
		})
	}
}

func TestTxsResumeAtEveryCursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a", "b")
		n.grow("k/1", "other", "k/2")
		n.grow("k/3")
		n.grow("other")
		c, filter := n.client("a", "b"), client.Filter{Senders: []block.PublicKey{n.orderer.Public()}, Prefix: []byte("k/")}
		var got []string
		for cursor := (client.Cursor{}); cursor.Height <= 3; {
			for batch, err := range c.Txs(t.Context(), cursor, filter) {
				if cursor = batch.Next; err != nil {
					t.Fatal(err)
				}
				if len(batch.Entries) > 0 {
					e := batch.Entries[0]
					if tx := n.blocks[e.Height-1].Txs[e.Index]; e.ID != tx.ID() || e.Sender != tx.Sender || !e.Time.Equal(n.blocks[e.Height-1].Time()) {
						t.Errorf("the entry %+v is not the transaction at its place", e)
					}
					got, cursor = append(got, string(e.Payload)), client.Cursor{Height: e.Height, Index: e.Index + 1}
				}
				break
			}
		}
		if fmt.Sprint(got) != "[k/1 k/2 k/3]" {
			t.Errorf("got %s", got)
		}

		// The index applies only to the first block, also after a change of the peer.
		next, stop := iter.Pull2(c.Txs(t.Context(), client.Cursor{Height: 3, Index: 1}, filter))
		defer stop()
		next()
		n.set("a", (*peer).kill)
		n.grow("k/4")
		if batch, err, _ := next(); err != nil || len(batch.Entries) != 1 || batch.Next != (client.Cursor{Height: 5}) {
			t.Errorf("got %+v, %v", batch, err)
		}
	})
}

func TestStreamsWaitForAPeerWithTooManyStreams(t *testing.T) {
	for name, stream := range streams {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, "test", "a")
			n.grow("1")
			c := n.client("a")
			others, cancel := context.WithTimeout(t.Context(), patience/2)
			defer cancel()
			for range 128 { // the maximum
				go stream(others, c, 2)(func(string, error) bool { return false })
				synctest.Wait()
			}
			next, stop := iter.Pull2(stream(t.Context(), c, 1))
			defer stop()
			if got, err, _ := next(); got != "1" || err != nil || others.Err() == nil {
				t.Errorf("%s: got %q, %v, want the block after the other streams have ended", name, got, err)
			}
		})
	}
}

func TestStreamsLeaveACutOffPeerThoughTheFirstPeerRefusesThem(t *testing.T) {
	for name, stream := range streams {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, "test", "full", "cut", "good")
				n.set("cut", (*peer).cut)
				n.grow("1")
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				others := n.client("full")
				for range 128 { // the maximum
					go stream(t.Context(), others, 2)(func(string, error) bool { return false })
					synctest.Wait()
				}
				next, stop := iter.Pull2(stream(ctx, n.client("full", "cut", "good"), 1))
				defer stop()
				if got, err, _ := next(); got != "1" || err != nil {
					t.Errorf("got %q, %v, want the block of the last peer", got, err)
				}
			})
		})
	}
}

// mutedConn stays open, but receives nothing once it is muted, not even the other side's end.
type mutedConn struct {
	net.Conn
	muted  func() bool
	closed chan struct{}
	once   sync.Once
}

func (c *mutedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.muted() {
		<-c.closed
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *mutedConn) Write(b []byte) (int, error) {
	if c.muted() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *mutedConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// A suspended peer, or a tunnel whose far end is gone, keeps a connection open.
func TestStreamsNoticeASilentConnection(t *testing.T) {
	for name, stream := range streams {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, "test", "a")
			n.grow("1")
			var dialed, mutedUpTo atomic.Int32
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := n.dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				number := dialed.Add(1)
				muted := &mutedConn{Conn: conn, muted: func() bool { return number <= mutedUpTo.Load() }, closed: make(chan struct{})}
				context.AfterFunc(t.Context(), func() { muted.Close() }) // the client closes a busy connection only after its ping
				return muted, nil
			}
			c := testkit.Must(client.New(client.Config{Peers: []string{"a.localhost"}, Patience: patience, Dial: dial}))
			defer c.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			next, stop := iter.Pull2(stream(ctx, c, 1))
			defer stop()
			next()
			mutedUpTo.Store(dialed.Load())
			n.grow("2")
			if got, err, _ := next(); got != "2" || err != nil {
				t.Errorf("%s: got %q, %v, want the block by a new connection", name, got, err)
			}
			mutedUpTo.Store(1000)
			if _, err, _ := next(); err == nil || ctx.Err() != nil {
				t.Errorf("%s: got %v, want the end of the patience", name, err)
			}
		})
	}
}

func TestResultsComeFromAPeerWhoseApplicationWorks(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := networkWithApps(t, "stuck", "good")
			n.peers["stuck"].app.limit.Store(1)
			n.peers["stuck"].app.hangs.Store(hangs)
			n.grow("1")
			n.grow("2")

			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			logs := ""
			for batch, err := range n.client("stuck", "good").Txs(ctx, client.Cursor{}, client.Filter{Results: true, To: 2}) {
				if err != nil {
					t.Fatal(err)
				}
				logs += batch.Entries[0].Result.Log
			}
			if logs != "12" {
				t.Errorf("the results have the logs %q, want 1 and 2", logs)
			}
		})
	}
}

func TestRangeOfTimesDoesNotSkipPrunedBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test")
		n.grow("1")
		n.add("pruned")
		n.grow("2")
		n.grow("3")

		for first, want := range map[int]error{1: client.ErrPruned, 3: nil} {
			var last error
			for _, err := range n.client("pruned").Resume(t.Context(), "", client.Filter{Since: n.blocks[first-1].Time(), To: 3}) {
				last = err
			}
			if !errors.Is(last, want) {
				t.Errorf("since block %d: got %v, want %v", first, last, want)
			}
		}
	})
}
