package p2p

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/p2p/fec"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// tapped is a socket whose packets a function passes on, or not.
type tapped struct {
	net.PacketConn
	tap func(send func())
}

func (c tapped) WriteTo(b []byte, to net.Addr) (int, error) {
	b = slices.Clone(b)
	c.tap(func() { c.PacketConn.WriteTo(b, to) })
	return len(b), nil
}

// lossyPair returns two neighbours, of which the first loses a share of its packets, and the second speaks up to a version.
func lossyPair(t *testing.T, p *packets, loss float64, version uint32) (a, b *node) {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(1, 2))
	return tappedPair(t, p, version, func(send func()) {
		mu.Lock()
		isLost := rng.Float64() < loss
		mu.Unlock()
		if !isLost {
			send()
		}
	})
}

// tappedPair returns two neighbours, of which the first has a tapped socket, and the second speaks up to a version.
func tappedPair(t *testing.T, p *packets, version uint32, tap func(send func())) (a, b *node) {
	b = listen(t, 1, p.at(1))
	b.versionHigh = version
	b.start()
	t.Cleanup(func() { b.stop(t) })
	a = startNode(t, 0, p.at(0, bootstrap(b), func(c *Config) {
		open := c.ListenPacket
		c.ListenPacket = func(addr *net.UDPAddr) (net.PacketConn, error) {
			socket, err := open(addr)
			return tapped{socket, tap}, err
		}
	}))
	a.awaitSeen(t, seen{"up", b.ID(), ""})
	b.awaitSeen(t, seen{"up", a.ID(), ""})
	return a, b
}

// lateMessages sends urgent messages with a few large ones between them, and checks that they arrive once and in order. It returns how many
// of the last 300 took more than 40 ms, which is twice the latency, and the bytes that were sent for each byte of a message.
func lateMessages(t *testing.T, a, b *node) (late int, overhead float64) {
	var want []seen
	bytes := 0
	for i := range 500 {
		size := 2000
		if i%100 == 50 && i < 200 {
			size = 20_000
		}
		want, bytes = append(want, seen{"txs", a.ID(), fmt.Sprintf("%*d", size, i)}), bytes+wire.FramedSize(size)
		a.SendUrgent(b.ID(), wire.Txs, []byte(want[i].msg))
		if time.Sleep(40 * time.Millisecond); i >= 200 && count(b.history(), "txs") <= i {
			late++
		}
		time.Sleep(20 * time.Millisecond)
	}
	b.awaitSeen(t, want[len(want)-1])
	time.Sleep(time.Second) // for duplicates
	if got := b.history()[1:]; !slices.Equal(got, want) {
		t.Errorf("%d events after PeerUp: want the %d messages, in order", len(got), len(want))
	}
	return late, valueOf(t, a.metrics.bytesOut[wire.Txs]) / float64(bytes)
}

func TestUrgentMessagesDoNotWaitForLostPackets(t *testing.T) {
	for name, c := range map[string]struct {
		loss             float64
		version          uint32
		minLate, maxLate int
		maxOverhead      float64
	}{
		"parity":               {0.05, versionHigh, 0, 12, 1.9},
		"an older neighbour":   {0.05, versionPieces - 1, 20, 300, 1},
		"no loss":              {0, versionHigh, 0, 0, 1},
		"no capacity to spare": {0.3, versionHigh, 1, 300, 1.5}, // parity gives way
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, p *packets) {
				a, b := lossyPair(t, p, c.loss, c.version)
				late, overhead := lateMessages(t, a, b)
				if late < c.minLate || late > c.maxLate || overhead > c.maxOverhead {
					t.Errorf("%d messages were late, with %.2f times their bytes: want %d to %d, and at most %v", late, overhead, c.minLate, c.maxLate, c.maxOverhead)
				}
			})
		})
	}
}

// A vote is so small that all its pieces fit into one packet. Parity helps only if they do not share one.
func TestSmallUrgentMessagesDoNotWaitForLostPackets(t *testing.T) {
	testkit.Slow(t)
	inBubble(t, func(t *testing.T, p *packets) {
		a, b := lossyPair(t, p, 0.05, versionHigh)
		lateMessages(t, a, b) // the sender measures the loss

		before, late := count(b.history(), "txs"), 0
		for i := range 1000 {
			a.SendUrgent(b.ID(), wire.Txs, fmt.Appendf(nil, "%200d", i))
			time.Sleep(40 * time.Millisecond)
			if count(b.history(), "txs") <= before+i {
				late++
			}
			time.Sleep(60 * time.Millisecond)
		}

		t.Logf("%d of 1,000 messages were late", late)
		if late > 15 {
			t.Error("want at most 15: without parity about 50 are")
		}
	})
}

func TestMalformedDatagramEndsTheConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a, b := lossyPair(t, p, 0, versionHigh)
		if err := a.table.neighbourLink(b.ID()).sendDatagram(wire.Txs, []byte("garbage")); err != nil {
			t.Fatal(err)
		}
		b.awaitSeen(t, seen{"down", a.ID(), ""})
		if got := valueOf(t, b.metrics.offences.WithLabelValues(Malformed.String())); got != 1 {
			t.Errorf("%v offences, want 1", got)
		}
	})
}

// A rate limit makes the handler sleep, while the pieces of later messages arrive.
func TestSlowHandlerGetsMessagesOnceAndInOrder(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a, b := lossyPair(t, p, 0.05, versionHigh)
		hold, done := make(chan struct{}), make(chan struct{})
		defer close(done)
		b.lock.Lock()
		b.hold = hold
		b.lock.Unlock()
		go func() {
			for i := 1; ; i++ {
				select {
				case <-b.held:
				case <-done:
					return
				}
				if i%20 == 0 {
					time.Sleep(300 * time.Millisecond)
				}
				hold <- struct{}{}
			}
		}()
		if _, overhead := lateMessages(t, a, b); overhead <= 1 {
			t.Error("no message has travelled as pieces")
		}
	})
}

func TestOversizedDuplicateOfAMessageEndsTheConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a, b := lossyPair(t, p, 0, versionHigh)
		piece := fec.EncodePieces(wire.Txs, fec.Out[[]byte]{Msg: []byte("x"), Shape: fec.Shape{Size: 1, Data: 1}})[0]
		if err := a.table.neighbourLink(b.ID()).sendDatagram(wire.Txs, piece); err != nil {
			t.Fatal(err)
		}
		b.awaitSeen(t, seen{"txs", a.ID(), "x"})
		a.Send(b.ID(), wire.Txs, make([]byte, fec.MaxMessage+1))
		b.awaitSeen(t, seen{"down", a.ID(), ""})
	})
}

// quic-go remembers only the latest 64 ranges of packet numbers, and accepts an older packet again.
func TestPacketThatTheNetworkRepeatsIsNoOffence(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		var isHeld atomic.Bool
		held := make(chan func(), 1000)
		a, b := tappedPair(t, p, versionHigh, func(send func()) {
			if isHeld.Load() {
				held <- send
			} else {
				send()
			}
		})
		time.Sleep(3300 * time.Millisecond) // the connection is idle
		l, pieces := a.table.neighbourLink(b.ID()), fec.EncodePieces(wire.Txs, fec.Out[[]byte]{Msg: []byte("xy"), Shape: fec.Shape{Size: 2, Data: 2}})
		isHeld.Store(true)
		for _, d := range append(pieces[:1:1], slices.Repeat([][]byte{fec.EncodeAck(wire.Blocks, 0)}, 200)...) {
			if err := l.sendDatagram(wire.Txs, d); err != nil {
				t.Fatal(err)
			}
		}
		first := <-held
		first()
		for range 100 {
			<-held
			(<-held)()
		}
		time.Sleep(5 * time.Millisecond) // or the simulated link could reorder them
		first()
		isHeld.Store(false)
		time.Sleep(time.Second)
		if got := valueOf(t, b.metrics.offences.WithLabelValues(Malformed.String())); got != 0 {
			t.Fatalf("%v offences, want none\n%s", got, b.logs)
		}
		if err := l.sendDatagram(wire.Txs, pieces[1]); err != nil {
			t.Fatal(err)
		}
		b.awaitSeen(t, seen{"txs", a.ID(), "xy"})
	})
}
