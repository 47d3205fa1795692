package node_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// tunnel carries UDP and TCP from one client to a node on loopback. It loses UDP packets above a size, whereas TCP adapts.
type tunnel struct {
	udp        net.PacketConn
	tcp        net.Listener
	maxPayload atomic.Int64
}

var portsTried atomic.Int64

// listenOnOnePort opens a TCP and a UDP socket. Their port lies above those of testnets, and below those that the system assigns.
func listenOnOnePort() (net.Listener, net.PacketConn, error) {
	const first, count = 32_701, 60
	address := fmt.Sprint("127.0.0.1:", first+portsTried.Add(1)%count)
	tcp, err := net.Listen("tcp4", address)
	if err != nil {
		return nil, nil, err
	}

	udp, err := net.ListenPacket("udp4", address)
	if err != nil {
		tcp.Close()
	}
	return tcp, udp, err
}

func newTunnel(t *testing.T) *tunnel {
	tun := &tunnel{}
	testkit.WaitNoError(t, "a port is free", func() (err error) {
		tun.tcp, tun.udp, err = listenOnOnePort()
		return err
	})
	t.Cleanup(tun.close)

	tun.maxPayload.Store(1500 - 28)
	return tun
}

func (tun *tunnel) close() {
	tun.tcp.Close()
	tun.udp.Close()
}

func (tun *tunnel) port() int { return tun.tcp.Addr().(*net.TCPAddr).Port }

func (tun *tunnel) address() string { return fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", tun.port()) }

func (tun *tunnel) carryUDP(port int) {
	var server, client net.Addr = &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}, nil
	packet := make([]byte, 2000)
	for {
		size, from, err := tun.udp.ReadFrom(packet)
		if err != nil {
			return
		}

		to := client
		if from.String() != server.String() {
			client, to = from, server
		}
		if int64(size) <= tun.maxPayload.Load() {
			_, _ = tun.udp.WriteTo(packet[:size], to) // an error is a lost packet
		}
	}
}

func (tun *tunnel) carryTCP(port int) {
	carry := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // until either end closes
		to.Close()
	}
	for {
		client, err := tun.tcp.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp4", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			client.Close()
			continue
		}
		go carry(client, server)
		go carry(server, client)
	}
}

// listenOnLoopback gives a node real sockets, and returns their port.
func listenOnLoopback(t *testing.T, c *node.Config) (port int) {
	free := newTunnel(t)
	free.close()

	c.ListenPacket, c.SourceIP = nil, nil
	c.Listen = []string{free.address(), fmt.Sprint("/ip4/127.0.0.1/tcp/", free.port())}
	return free.port()
}

// A member's route fails over to a tunnel with an MTU of 1,280 bytes. QUIC's handshake does not fit, but its keepalives do.
// The test takes real time, since simulated links have no TCP.
func TestLargeMemberFallsBackToTCPInANarrowTunnel(t *testing.T) {
	const orderer, member = 0, 1
	tun, deadEnd := newTunnel(t), newTunnel(t)
	w := openNodes(t, 2, usualLink, func(i int, c *node.Config) {
		port := listenOnLoopback(t, c)
		if i == member {
			c.Advertise = []string{deadEnd.address()}
			c.Bootstrap = []string{tun.address() + "/p2p/" + genesis.PeerID(nodeKey(orderer).Public())}
			return
		}
		c.Advertise = []string{tun.address()}
		go tun.carryUDP(port)
		go tun.carryTCP(port)
	})
	w.run(orderer)
	w.run(member)
	defer w.stop()
	w.commit(member, w.tx("first"), time.Minute)

	tun.maxPayload.Store(1280 - 28)
	took := w.commit(member, w.tx(strings.Repeat("x", 5000)), 15*time.Second)
	if took > time.Minute {
		t.Errorf("the commit took %v: only the time-out of a write has ended the stalled connection", took)
	}
}
