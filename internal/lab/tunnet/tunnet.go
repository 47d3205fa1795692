// Package tunnet joins unmodified programs by emulated links. Each host is a network namespace, whose only way out is a TUN device. This
// process passes the packets between the devices, by the model of package link. So the links carry TCP as well as UDP, but need Linux and root.
//
// The namespaces have no names, and no route to the machine's networks. They vanish with this process, and so do the programs in them.
//
// This package is for contributors.
package tunnet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"grapevine/internal/p2p/link"
)

const (
	// MaxHosts is the largest number of hosts. They share one /24 network.
	MaxHosts = 250

	device = "link0"
	mtu    = 1500
	// tick is the interval between deliveries. A timer for each packet would cost more processor time than the programs do.
	tick = time.Millisecond
)

// ErrUnavailable says that this machine or this user cannot make hosts.
var ErrUnavailable = errors.New("links between network namespaces need Linux, root, /dev/net/tun and the program ip (iproute2)")

// Config describes a network.
type Config struct {
	Hosts      int
	Link       link.Link // of each host
	Congestion string    // TCP's congestion control, such as cubic or bbr
}

// Network is a set of hosts, and the links between them.
type Network struct {
	Hosts []*Host

	begun   time.Time
	closed  chan struct{}
	running sync.WaitGroup

	mu     sync.Mutex
	router *router // guarded by mu
}

// Check returns the error with which Open would fail on this machine.
func Check(congestion string) error {
	n, err := Open(Config{Hosts: 1, Congestion: congestion})
	if err == nil {
		n.Close()
	}
	return err
}

// Open makes a network. The caller must close it.
func Open(cfg Config) (*Network, error) {
	n := &Network{begun: time.Now(), closed: make(chan struct{}), router: newRouter(cfg.Hosts, cfg.Link, rand.Uint64())}
	for i := range cfg.Hosts {
		h := &Host{IP: address(i).String(), calls: make(chan func()), closed: n.closed}
		n.Hosts = append(n.Hosts, h)
		n.running.Go(h.serve)
		if err := h.do(func() error { return h.setUp(cfg.Congestion) }); err != nil {
			n.Close()
			return nil, err
		}
	}

	for i, h := range n.Hosts {
		n.running.Go(func() { n.read(i, h.tun) })
	}
	n.running.Go(n.deliver)
	return n, nil
}

// Close removes the hosts.
func (n *Network) Close() {
	close(n.closed)
	for _, h := range n.Hosts {
		if h.tun != nil {
			h.tun.Close()
		}
	}
	n.running.Wait()
}

// TakeStats returns the counts since the last call.
func (n *Network) TakeStats() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	stats := n.router.stats
	n.router.stats = Stats{}
	return stats
}

// read passes a host's packets to the router, until the device is closed.
func (n *Network) read(host int, tun *os.File) {
	buffer := make([]byte, mtu)
	for {
		size, err := tun.Read(buffer)
		if err != nil {
			return
		}
		n.mu.Lock()
		n.router.send(time.Since(n.begun), host, buffer[:size])
		n.mu.Unlock()
	}
}

// deliver passes the packets that have arrived to their hosts.
func (n *Network) deliver() {
	ticks := time.Tick(tick)
	for {
		select {
		case <-n.closed:
			return
		case <-ticks:
		}

		n.mu.Lock()
		arrived := n.router.arrivals(time.Since(n.begun))
		n.mu.Unlock()
		for _, p := range arrived {
			n.Hosts[p.to].tun.Write(p.data) // a failure is a loss, as at any interface
		}
	}
}

// Host is a network namespace.
type Host struct {
	IP string

	tun    *os.File
	calls  chan func()
	closed <-chan struct{}
}

// serve runs calls on one thread, since a namespace belongs to a thread. The thread stays locked, so that Go never reuses it.
func (h *Host) serve() {
	runtime.LockOSThread()
	for {
		select {
		case call := <-h.calls:
			call()
		case <-h.closed:
			return
		}
	}
}

// do calls a function on the host's thread.
func (h *Host) do(call func() error) error {
	result := make(chan error, 1)
	select {
	case h.calls <- func() { result <- call() }:
		return <-result
	case <-h.closed:
		return net.ErrClosed
	}
}

// setUp moves the calling thread into a new namespace, and configures its interfaces.
func (h *Host) setUp(congestion string) (err error) {
	if h.tun, err = enterNamespace(); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}

	for _, args := range [][]string{
		{"link", "set", "lo", "up"},
		{"link", "set", device, "up", "mtu", fmt.Sprint(mtu), "txqueuelen", "10000"}, // long, so that only the link's queue drops packets
		{"address", "add", h.IP + "/32", "dev", device},
	} {
		if err := runIP(args...); err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}

	// A route can have any congestion control, whereas a namespace's default is restricted.
	if err := runIP("route", "add", subnet.String(), "dev", device, "congctl", congestion); err != nil {
		return fmt.Errorf("congestion control %q: %w: want one in /proc/sys/net/ipv4/tcp_available_congestion_control", congestion, err)
	}
	return nil
}

func runIP(args ...string) error {
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Start starts a program on the host. The terminal's signals do not reach it, so the caller must end it.
func (h *Host) Start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = childAttributes()
	return h.do(cmd.Start)
}

// Dial connects from the host's namespace. It needs a literal IP address: Go would resolve and dial a host name on other threads,
// which are outside the namespace.
func (h *Host) Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	err = h.do(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}
