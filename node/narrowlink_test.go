package node_test

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/p2p/link"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// throttle is one node's link with a drop-tail queue in each direction. As in Linux, a small packet may still fit where a full one does not.
type throttle struct {
	host  int
	queue time.Duration
	began time.Time
	rate  atomic.Int64 // in bits a second; zero: no limit

	mu       sync.Mutex
	up, down link.Queue // guarded by mu
}

// attach sends a node's packets from or to the throttled host through the link.
func (th *throttle) attach(c *node.Config) {
	listen := c.ListenPacket
	c.ListenPacket = func(a *net.UDPAddr) (net.PacketConn, error) {
		socket, err := listen(a)
		return throttledSocket{socket, th}, err
	}
}

// cross returns how long the link delays a packet.
func (th *throttle) cross(from, to, size int) (delay time.Duration, fits bool) {
	rate := th.rate.Load()
	if rate == 0 || from != th.host && to != th.host {
		return 0, true
	}

	th.mu.Lock()
	defer th.mu.Unlock()
	queue := &th.down
	if from == th.host {
		queue = &th.up
	}

	const headerBytes = 42
	now := time.Since(th.began)
	ownTime := time.Duration(8*size) * time.Second / time.Duration(rate)
	crossed, fits := queue.Add(now, size+headerBytes, rate, th.queue-ownTime)
	return crossed - now, fits
}

type throttledSocket struct {
	net.PacketConn
	throttle *throttle
}

func (s throttledSocket) WriteTo(packet []byte, to net.Addr) (int, error) {
	delay, fits := s.throttle.cross(simlinks.Host(s.LocalAddr()), simlinks.Host(to), len(packet))
	if !fits {
		return len(packet), nil
	}
	if delay == 0 {
		return s.PacketConn.WriteTo(packet, to)
	}

	kept := bytes.Clone(packet)
	time.AfterFunc(delay, func() { _, _ = s.PacketConn.WriteTo(kept, to) }) // the socket may be closed by then
	return len(packet), nil
}

// A member's link falls to 64 kbit/s, and is then full in both directions.
func TestLargeFullNarrowLinkKeepsItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member = 3
		narrow := &throttle{host: member, queue: 1400 * time.Millisecond, began: time.Now()}
		var logs testkit.Buffer
		w := newTestNetwork(t, 4, func(_ int, c *node.Config) {
			narrow.attach(c)
			c.Logger = slog.New(slog.NewTextHandler(&logs, nil))
		})
		defer w.stop()
		w.commit(member, w.tx("first"), time.Minute)

		narrow.rate.Store(64_000)
		txs := []*block.Tx{w.tx(strings.Repeat("a", 65_000))}
		w.submit(member, txs...)
		for range 40 {
			tx := w.tx(strings.Repeat("b", 8000))
			w.submit(1, tx)
			txs = append(txs, tx)
			time.Sleep(500 * time.Millisecond) // virtual
		}
		testkit.Wait(t, "all ledgers have all transactions", func() bool { return w.committedEverywhere(txs) })

		for line := range strings.Lines(logs.String()) {
			if strings.Contains(line, "makes no progress") {
				t.Errorf("a connection is closed as stalled: %s", line)
			}
		}
	})
}
