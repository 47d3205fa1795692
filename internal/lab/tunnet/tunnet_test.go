package tunnet

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"grapevine/internal/p2p/link"
	"grapevine/internal/test/testkit"
)

const ms = time.Millisecond

// narrow takes a millisecond for a packet of packetTo.
var narrow = link.Link{Up: 8e6, Down: 8e6, Latency: 50 * ms, Queue: 9 * ms}

func packetTo(host int) []byte {
	data := make([]byte, 1000)
	data[0] = 4 << 4
	copy(data[destinationAt:], address(host).AsSlice())
	return data
}

func TestPacketCrossesTwoLinksAndThePath(t *testing.T) {
	r := newRouter(2, narrow, 1)
	for _, data := range [][]byte{packetTo(1), packetTo(2), packetTo(-1), make([]byte, 40), nil} {
		r.send(0, 0, data)
	}
	if early := r.arrivals(52*ms - 1); len(early) > 0 {
		t.Error("the packet is early")
	}
	r.arrivals(52 * ms)
	if want := (Stats{Sent: 1, Delivered: 1, Bytes: 1000}); r.stats != want {
		t.Errorf("got %+v, want %+v", r.stats, want)
	}
}

func TestFullQueuesDropAndLatePacketsCount(t *testing.T) {
	r := newRouter(4, narrow, 1)
	for i := range 60 {
		r.send(0, i%3, packetTo(3))
	}
	r.arrivals(time.Second)

	// Each uplink takes ten. The downlink sends nine while they come, and has room for ten.
	if want := (Stats{Sent: 60, Dropped: 41, Delivered: 19, Late: 19, Bytes: 19000}); r.stats != want {
		t.Errorf("got %+v, want %+v", r.stats, want)
	}
}

func TestLoss(t *testing.T) {
	r := newRouter(2, link.Link{Loss: 0.1}, 1)
	for range 10000 {
		r.send(0, 0, packetTo(1))
	}
	if lost := 10000 - len(r.arrivals(0)); lost < 900 || lost > 1100 {
		t.Errorf("%d packets are lost, want about 1000", lost)
	}
}

func TestHandshakeTakesARoundTrip(t *testing.T) {
	n, err := Open(Config{Hosts: 2, Link: narrow, Congestion: "reno"})
	if errors.Is(err, ErrUnavailable) {
		t.Skip(err)
	}
	testkit.NoError(t, err)
	defer n.Close()

	var listener net.Listener
	testkit.NoError(t, n.Hosts[1].do(func() (err error) {
		listener, err = net.Listen("tcp", n.Hosts[1].IP+":0")
		return err
	}))
	defer listener.Close()

	begun := time.Now()
	conn, err := n.Hosts[0].Dial(t.Context(), "tcp", listener.Addr().String())
	testkit.NoError(t, err)
	conn.Close()
	if took := time.Since(begun); took < 2*narrow.Latency || n.TakeStats().TCPBytes == 0 {
		t.Errorf("the handshake has bypassed the links, in %v", took)
	}

	if err := Check("none"); err == nil || !strings.Contains(err.Error(), "tcp_available_congestion_control") {
		t.Errorf("with an unknown congestion control: %v", err)
	}
}
