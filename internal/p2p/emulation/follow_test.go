package emulation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// newDir returns a testnet of two peers with the IDs "0" and "1", and their sockets.
func newDir(t *testing.T) (Dir, []*follower) {
	conns := make([]*net.UDPConn, 2)
	d := Dir(filepath.Join(t.TempDir(), "net"))
	err := d.Create(len(conns), func(i int) (id, listen string) {
		conns[i] = testkit.Must(net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))
		return fmt.Sprint(i), fmt.Sprintf(listenFormat, conns[i].LocalAddr().(*net.UDPAddr).Port)
	})
	if err != nil {
		t.Fatal(err)
	}

	var sockets []*follower
	for i, p := range testkit.Must(d.Read()).Peers {
		e := &Endpoint{Dir: d, Address: p.Address, peer: i}
		s := testkit.Must(e.wrap(conns[i]))
		t.Cleanup(func() { s.Close() })
		sockets = append(sockets, s.(*follower))
	}
	return d, sockets
}

func TestSocketsFollowWhenChangeReturns(t *testing.T) {
	first, sockets := newDir(t)
	d := first + "-renamed"
	if err := os.Rename(string(first), string(d)); err != nil {
		t.Fatal(err)
	}

	testkit.Must(d.Change(t.Context(), func(t *Table) { t.Cut([]int{1}) }))
	testkit.Must(sockets[0].WriteTo([]byte("cut"), sockets[1].LocalAddr()))

	testkit.Must(d.Change(t.Context(), func(t *Table) {
		t.Peers[1].Link = t.Usual
		t.Peers[1].Link.Latency = 60 * ms
	}))
	began := time.Now()
	testkit.Must(sockets[0].WriteTo([]byte("healed"), sockets[1].LocalAddr()))

	sockets[1].SetReadDeadline(began.Add(testkit.Deadline()))
	payload := make([]byte, 100)
	n, _, err := sockets[1].ReadFrom(payload)
	if took := time.Since(began); err != nil || string(payload[:n]) != "healed" || took < 20*ms {
		t.Errorf("got %q after %v, %v: want the second packet after its delay", payload[:n], took, err)
	}
}

func TestChangeWaitsOnlyForRunningPeers(t *testing.T) {
	d, sockets := newDir(t)
	sockets[0].Close()
	sockets[1].stop() // as if its process were suspended
	sockets[1].running.Wait()

	ended, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if _, err := d.Change(ended, func(*Table) {}); err == nil || !strings.Contains(err.Error(), "peer 1 does not follow") {
		t.Errorf("%v, want an error that names peer 1", err)
	}

	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	if _, err := d.Change(interrupted, func(*Table) {}); err == nil || strings.Contains(err.Error(), "peer 1") {
		t.Errorf("%v, want an error that blames no peer", err)
	}
}

func TestConcurrentChangesAllCount(t *testing.T) {
	d, _ := newDir(t)
	var changes sync.WaitGroup
	for range 8 {
		changes.Go(func() { testkit.Must(d.Change(t.Context(), func(t *Table) { t.Usual.Up++ })) })
	}
	changes.Wait()
	if got := testkit.Must(d.Read()).Usual.Up; got != 8 {
		t.Errorf("%d of 8 changes count", got)
	}
}

func TestDeadlineAndCloseEndARead(t *testing.T) {
	_, sockets := newDir(t)
	go sockets[0].SetReadDeadline(time.Now())
	go sockets[1].conn.Close()
	for i, want := range []error{os.ErrDeadlineExceeded, net.ErrClosed} {
		if _, _, err := sockets[i].ReadFrom(nil); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestPeerHasNoWayAroundItsLink(t *testing.T) {
	_, sockets := newDir(t)
	if _, isRaw := any(sockets[0]).(syscall.Conn); isRaw {
		t.Error("quic-go can read from the socket's descriptor")
	}
	for _, ip := range []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback} {
		if _, err := sockets[0].endpoint.ListenPacket(&net.UDPAddr{IP: ip}); err == nil {
			t.Errorf("the peer has got a second socket at %v", ip)
		}
	}
}

func TestOnlyATestnetsOwnPeersFindALink(t *testing.T) {
	d, sockets := newDir(t)
	home, loopback := filepath.Join(string(d), "peer-1"), sockets[1].endpoint.Multiaddr()
	for _, c := range []struct {
		home, id, listen string
		hasLink          bool
	}{
		{home, "1", loopback, true},
		{home, "2", loopback, false},
		{home, "1", "/ip4/0.0.0.0/udp/9701/quic-v1", false},
		{t.TempDir(), "1", loopback, false},
	} {
		if e, err := Find(c.home, c.id, []string{c.listen}); err != nil || (e != nil) != c.hasLink {
			t.Errorf("%+v: got %v, %v", c, e, err)
		}
	}
}

func TestAnUnrelatedFileBesideItsHomeStopsNoPeer(t *testing.T) {
	parent := t.TempDir()
	if err := os.WriteFile(filepath.Join(parent, Subdir), nil, 0o644); err != nil {
		t.Fatal(err)
	}

	e, err := Find(filepath.Join(parent, "home"), "1", []string{"/ip4/127.0.0.1/udp/9701/quic-v1"})
	if e != nil || err != nil {
		t.Errorf("got %v, %v: want no link and no error", e, err)
	}
}
