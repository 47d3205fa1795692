package local

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
)

// Ports are below the range of ephemeral ports (from 32768 on Linux, from 49152 elsewhere). So no
// outgoing connection takes a peer's port while the peer is down.
const (
	lowPort  = 20000
	highPort = 32000
)

// FreePorts returns n ports of the loopback interface on which nothing listens now, neither by TCP nor
// by UDP. For about a minute no other call returns them, in any process, so the caller has time to listen.
func FreePorts(n int) ([]int, error) {
	var ports []int
	for _, offset := range rand.Perm(highPort - lowPort) {
		if port := lowPort + offset; len(ports) < n && reserve(port) == nil && checkFree(port) == nil {
			ports = append(ports, port)
		}
	}
	if len(ports) < n {
		return nil, fmt.Errorf("found %d free ports from %d to %d on loopback, want %d", len(ports), lowPort, highPort, n)
	}
	return ports, nil
}

// ports returns the ports of a new network's peers, two for each peer, and then one for each application.
func (c Config) ports() ([]int, error) {
	count := 2 * c.Peers
	if c.App != "" {
		count += c.Peers
	}
	if c.BasePort == 0 {
		return FreePorts(count)
	}
	const maxPort = 1<<16 - 1
	if last := c.BasePort + count - 1; last > maxPort {
		return nil, fmt.Errorf("%d ports from %d on end at %d: want at most %d", count, c.BasePort, last, maxPort)
	}
	ports := make([]int, count)
	for i := range ports {
		ports[i] = c.BasePort + i
		if err := checkFree(ports[i]); err != nil {
			return nil, fmt.Errorf("port %d, of %d to %d: %w: choose others with --base-port", ports[i], c.BasePort, c.BasePort+len(ports)-1, err)
		}
	}
	return ports, nil
}

// checkFree returns an error if a port is in use by TCP or UDP.
func checkFree(port int) error {
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	return udp.Close()
}

// reserve leaves a TCP port in the state TIME_WAIT, and returns an error if it is in that state already. The state
// refuses only listeners without SO_REUSEADDR, and servers set that option.
func reserve(port int) error {
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	exclusive := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error { return setReuseAddr(c, 0) }}
	l, err := exclusive.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return err
	}
	defer l.Close()
	raw, err := l.(*net.TCPListener).SyscallConn()
	if err != nil {
		return err
	}
	if err := setReuseAddr(raw, 1); err != nil { // Linux wants the option on the closed connection too, which inherits it
		return err
	}
	client, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		return err
	}
	return server.Close() // the side that closes first enters TIME_WAIT
}

func setReuseAddr(c syscall.RawConn, value int) error {
	var err error
	failed := c.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, value)
	})
	return errors.Join(failed, err)
}
