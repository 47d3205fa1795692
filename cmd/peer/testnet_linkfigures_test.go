package main

import (
	"math"
	"net"
	"os"
	"testing"
	"time"

	"grapevine/internal/p2p/emulation"
	"grapevine/internal/test/testkit"
)

// TestFiguresOfLinks measures the links of real peers, without asking the emulation, and compares them with their flags.
func TestFiguresOfLinks(t *testing.T) {
	if os.Getenv("GRAPEVINE_FIGURES") == "" {
		t.Skip("scripts/soak.sh --figures runs it")
	}
	n := newTestnet(t, 7, "--latency", "50ms", "--bandwidth", "20mbit", "--loss", "1%")
	opened := testkit.Must(openNetwork(n.dir))
	defer opened.close()
	compare := func(what string, measured, flag float64) {
		t.Logf("%s: measured %.4g, the flag gives %v", what, measured, flag)
		testkit.AtMostInRealTime(t, "relative error of the "+what, math.Abs(measured/flag-1), 0.1)
	}

	// The test takes the place of peer 6.
	n.prints(t, "kill 6")
	absent := opened.Peers[6]
	endpoint := testkit.Must(emulation.Find(absent.Home, absent.ID, absent.Listen))
	others := testkit.Must(endpoint.Dir.Read()).Peers[:6]
	socket := testkit.Must(endpoint.ListenPacket(net.UDPAddrFromAddrPort(endpoint.Address)))
	defer socket.Close()

	const count = 60_000 // at 1 % loss, the standard error is 3 % of the result
	answers, _ := ping(socket, others, count, 10e6)
	compare("loss in %", 100*(1-math.Sqrt(float64(answers)/count)), 1) // a ping can be lost on either way

	var longest int64
	for _, m := range testkit.Must(opened.clients[0].Members(t.Context())).Members {
		longest = max(longest, m.RoundTrip)
	}
	compare("round trip in ms", float64(longest)/1e6, 100)

	n.prints(t, "link --loss 0")
	_, rate := ping(socket, others, 15_000, 30e6)
	compare("upload in Mbit/s", rate/1e6, 20)

	n.prints(t, "link 6 --bandwidth 1gbit")
	_, rate = ping(socket, others[:1], 15_000, 30e6)
	compare("download in Mbit/s", rate/1e6, 20)
}

// ping offers packets to peers in turn. It returns how many of them were answered, and their rate. Rates are in bits a second.
//
// QUIC answers a packet that has a reserved version with a small Version Negotiation packet, whose version is zero (RFC 9000, §6).
func ping(socket net.PacketConn, peers []emulation.Peer, count int, offered float64) (answers int, rate float64) {
	const bits = 8 * 1200
	request := make([]byte, bits/8)
	copy(request, "\xc0\x0a\x0a\x0a\x0a\x08receiver\x06sender")
	interval := time.Duration(bits / offered * float64(time.Second))

	socket.SetReadDeadline(time.Time{})
	go func() {
		due := time.Now()
		for i := range count {
			socket.WriteTo(request, net.UDPAddrFromAddrPort(peers[i%len(peers)].Address))
			due = due.Add(interval)
			time.Sleep(time.Until(due))
		}
		socket.SetReadDeadline(time.Now().Add(time.Second))
	}()

	var first, last time.Time
	packet := make([]byte, 1500)
	for {
		if _, _, err := socket.ReadFrom(packet); err != nil {
			return answers, bits * float64(answers) / last.Sub(first).Seconds()
		}
		if version := packet[1:5]; string(version) != "\x00\x00\x00\x00" {
			continue
		}

		answers++
		last = time.Now()
		if first.IsZero() {
			first = last
		}
	}
}
