package main

import (
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/p2p/emulation"
	"grapevine/internal/test/testkit"
)

// TestFiguresOfLinks measures the links of real peers, without asking the emulation, and compares them with their flags.
func TestFiguresOfLinks(t *testing.T) {
	if os.Getenv("GRAPEVINE_FIGURES") == "" {
		t.Skip("scripts/soak.sh --figures runs it")
	}
	n := newTestnet(t, 7, "--latency", "50ms")
	opened := testkit.Must(openNetwork(n.dir))
	defer opened.close()
	compare := func(what string, measured, flag float64) {
		t.Logf("%s: measured %.4g, the flag gives %v", what, measured, flag)
		testkit.AtMost(t, "relative error of the "+what, math.Abs(measured/flag-1), 0.1)
	}

	compare("rate in Mbit/s", n.measureCatchUp(t, opened, "20mbit")/1e6, 20)

	var longest int64
	for _, m := range testkit.Must(opened.clients[0].Members(t.Context())).Members {
		longest = max(longest, m.RoundTrip)
	}
	compare("round trip in ms", float64(longest)/1e6, 100)

	n.prints(t, "link --loss 1%")
	n.prints(t, "kill 6")
	compare("loss in %", 100*measureLoss(opened), 1)
}

// measureCatchUp returns the bits a second that peer 6 receives in the middle of a catch-up, on links with a bandwidth.
func (n testnet) measureCatchUp(t *testing.T, opened *network, bandwidth string) float64 {
	const lines, lineBytes = 800, 60_000
	missed := filepath.Join(t.TempDir(), "lines")
	clitest.Write(t, strings.Repeat(strings.Repeat("x", lineBytes)+"\n", lines), missed)
	n.prints(t, "kill 6")
	n.do(t, "submit", missed, "--wait", "--timeout", hang.String()).Want(t, cli.ExitOK)
	n.prints(t, "link --bandwidth "+bandwidth)

	awaitShare := func(share float64) (bytes float64, at time.Time) {
		testkit.Wait(t, "the peer catches up", func() bool {
			bytes = receivedBytes(opened.Peers[6].API)
			return bytes >= share*lines*lineBytes
		})
		return bytes, time.Now()
	}
	started := clitest.Start(t, program.Command(t, n.args("start", "6")...))
	first, began := awaitShare(0.1)
	last, ended := awaitShare(0.8)
	started().Want(t, cli.ExitOK)
	return 8 * (last - first) / ended.Sub(began).Seconds()
}

var receivedMetric = regexp.MustCompile(`grapevine_p2p_bytes_total\{.*direction="in".*\} (\S+)`)

// receivedBytes returns the size of the messages that a peer has received, without QUIC's overhead, or 0 if it does not answer yet.
func receivedBytes(api string) (sum float64) {
	res, err := http.Get("http://" + api + "/metrics")
	if err != nil {
		return 0
	}
	defer res.Body.Close()

	metrics := string(testkit.Must(io.ReadAll(res.Body)))
	for _, match := range receivedMetric.FindAllStringSubmatch(metrics, -1) {
		sum += testkit.Must(strconv.ParseFloat(match[1], 64))
	}
	return sum
}

// measureLoss takes the place of peer 6, which is down, and pings the others. It returns the share of packets lost each way.
func measureLoss(opened *network) float64 {
	const rounds = 10_000 // at 1 % loss, the standard error is then 3 % of the result
	absent := opened.Peers[6]
	endpoint := testkit.Must(emulation.Find(absent.Home, absent.ID, absent.Listen))
	others := testkit.Must(endpoint.Dir.Read()).Peers[:6]
	socket := testkit.Must(endpoint.ListenPacket(net.UDPAddrFromAddrPort(endpoint.Address)))
	defer socket.Close()

	// QUIC answers a packet that has a reserved version with a Version Negotiation packet, whose version is zero (RFC 9000, §6).
	ping := make([]byte, 1200)
	copy(ping, "\xc0\x0a\x0a\x0a\x0a\x08receiver\x06sender")
	go func() {
		for range rounds {
			for _, p := range others {
				socket.WriteTo(ping, net.UDPAddrFromAddrPort(p.Address))
			}
			time.Sleep(6 * time.Millisecond) // half of the link's rate
		}
		socket.SetReadDeadline(time.Now().Add(time.Second))
	}()

	answers := 0
	packet := make([]byte, 1500)
	for {
		if _, _, err := socket.ReadFrom(packet); err != nil {
			return 1 - math.Sqrt(float64(answers)/float64(rounds*len(others)))
		}
		if string(packet[1:5]) == "\x00\x00\x00\x00" {
			answers++
		}
	}
}
