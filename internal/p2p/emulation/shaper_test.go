package emulation

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"grapevine/internal/p2p/link"
)

const ms = time.Millisecond

// bench has three shapers and a clock. Its fixed start also fixes their random numbers.
type bench struct {
	now      time.Time
	shapers  []*shaper
	sent     uint32
	numbers  []uint32        // of the packets that peer 0 has got
	arrivals []time.Duration // their times
}

func address(peer int) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(1+peer))
}

func newBench(l link.Link) *bench {
	b := &bench{now: time.Unix(1e9, 0)}
	for i := range 3 {
		b.shapers = append(b.shapers, newShaper(i, b.now))
	}
	b.setLinks(l)
	return b
}

func (b *bench) setLinks(l link.Link) *Table {
	t := new(Table)
	for i, s := range b.shapers {
		t.Peers = append(t.Peers, Peer{Address: address(i), Link: l})
		s.setTable(t)
	}
	return t
}

// send sends 10,000 bits to peer 0.
func (b *bench) send(from int) {
	b.sent++
	payload := make([]byte, 1250)
	binary.BigEndian.PutUint32(payload, b.sent)
	b.shapers[0].receive(b.now, b.shapers[from].send(b.now, payload, address(0)), address(from))
}

// pass lets time pass, and delivers each packet when it is due.
func (b *bench) pass(d time.Duration) {
	s, end := b.shapers[0], b.now.Add(d)
	for due, ok := s.nextDue(); ok && !due.After(end); due, ok = s.nextDue() {
		if p := s.deliver(due); p != nil {
			b.numbers = append(b.numbers, binary.BigEndian.Uint32(p.payload))
			b.arrivals = append(b.arrivals, due.Sub(s.start))
		}
	}
	b.now = end
}

func TestPacketCrossesUplinkPathAndDownlink(t *testing.T) {
	b := newBench(link.Link{Up: 10e6, Down: 1e6, Latency: 50 * ms, Queue: 15 * ms})
	for range 3 {
		b.send(1)
	}
	b.pass(time.Second)
	if want := []time.Duration{61 * ms, 71 * ms}; !slices.Equal(b.arrivals, want) {
		t.Errorf("packets arrived at %v, want %v and the third one dropped", b.arrivals, want)
	}
}

func TestRatesAndLossAreThoseOfTheLinks(t *testing.T) {
	const offered = 20_000 // by two senders, each at 10 Mbit/s
	for l, want := range map[link.Link]float64{
		{Up: 2e6, Queue: 10 * ms}:   0.2,
		{Down: 2e6, Queue: 10 * ms}: 0.1, // the senders share it
		{Loss: 0.25}:                0.75,
	} {
		b := newBench(l)
		for range offered / 2 {
			b.send(1)
			b.send(2)
			b.pass(ms)
		}
		if got := float64(len(b.arrivals)) / offered; math.Abs(got/want-1) > 0.02 {
			t.Errorf("%+v delivers the share %v, want %v", l, got, want)
		}
		if late := b.shapers[0].counts.Late; late > 0 {
			t.Errorf("%+v: the machine is blamed for %d packets", l, late)
		}
	}
}

func TestJitterKeepsTheOrder(t *testing.T) {
	b := newBench(link.Link{})
	b.shapers[0].table.Peers[0].Jitter = 20 * ms
	for range 100 {
		b.send(1)
	}
	b.pass(20 * ms)
	if len(b.numbers) != 100 || !slices.IsSorted(b.numbers) || b.arrivals[99] < 10*ms {
		t.Errorf("got the packets %v at %v", b.numbers, b.arrivals)
	}
}

func TestCutDropsPacketsInFlightAndKeepsNone(t *testing.T) {
	l := link.Link{Latency: 50 * ms}
	b := newBench(l)
	b.send(1)
	b.setLinks(l).Cut([]int{0, 2})
	b.send(2)
	b.pass(time.Second)

	b.send(1)
	b.setLinks(l)
	b.send(1)
	b.pass(time.Second)
	if want := []uint32{2, 4}; !slices.Equal(b.numbers, want) {
		t.Errorf("got the packets %v, want %v", b.numbers, want)
	}
}

func TestWidenedLinkCarriesAtOnce(t *testing.T) {
	b := newBench(link.Link{Up: 1e3, Queue: ms})
	b.send(1)
	b.setLinks(link.Link{Up: 1e9, Queue: ms})
	b.send(1)
	b.pass(ms)
	if !slices.Contains(b.numbers, 2) {
		t.Error("the packet has not arrived")
	}
}

func TestOnlyPeersOnLinksExchangePackets(t *testing.T) {
	b := newBench(link.Link{})
	s := b.shapers[0]
	datagram := b.shapers[1].send(b.now, make([]byte, 100), address(0))
	for _, stranger := range []netip.AddrPort{address(3), netip.AddrPortFrom(netip.IPv6Loopback(), address(1).Port())} {
		s.receive(b.now, datagram, stranger)
		if s.send(b.now, nil, stranger) != nil {
			t.Errorf("a packet goes to %v", stranger)
		}
	}
	s.receive(b.now, datagram[headerBytes:], address(1))
	s.receive(b.now, datagram[:headerBytes-1], address(1))
	if len(s.held) > 0 {
		t.Errorf("%d packets were accepted", len(s.held))
	}
}

func TestBusyMachineIsNoticed(t *testing.T) {
	for name, hinder := range map[string]func(*bench){
		"late":    func(b *bench) { b.now = b.now.Add(2 * tolerance) },
		"dropped": func(b *bench) { b.shapers[1].send(b.now, nil, address(0)) },
		"":        func(*bench) {},
	} {
		b := newBench(link.Link{})
		for range 100 {
			b.send(1)
			hinder(b)
			b.shapers[0].deliver(b.now)
		}
		if warning := b.shapers[0].counts.Warning(); (warning == "") != (name == "") {
			t.Errorf("%q: the warning is %q", name, warning)
		}
	}
}
