package libp2phost

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"golang.org/x/sys/unix"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newTCPHost(t *testing.T) host.Host {
	key, _, err := crypto.GenerateEd25519Key(nil)
	if err != nil {
		t.Fatal(err)
	}
	h := must(New(Config{Key: key, TCP: must(Securities(key, nil))}))
	t.Cleanup(func() { h.Close() })
	return h
}

func congestionControl(socket int) (string, error) {
	name, err := unix.GetsockoptString(socket, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
	return strings.TrimRight(name, "\x00"), err
}

func TestBothEndsOfATCPConnectionAskForBBR(t *testing.T) {
	// A system that refuses BBR must still connect, with its default.
	probe := must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0))
	defer unix.Close(probe)
	_ = unix.SetsockoptString(probe, unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr")
	want := must(congestionControl(probe))

	listener, dialer := newTCPHost(t), newTCPHost(t)
	if err := Listen(listener, "/ip4/127.0.0.1/tcp/0"); err != nil {
		t.Fatal(err)
	}
	info := host.InfoFromHost(listener)
	info.Addrs = listener.Network().ListenAddresses()
	if err := dialer.Connect(t.Context(), *info); err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, entry := range must(os.ReadDir("/proc/self/fd")) {
		socket := must(strconv.Atoi(entry.Name()))
		_, notConnected := unix.Getpeername(socket)
		if name, err := congestionControl(socket); err == nil && notConnected == nil {
			got = append(got, name)
		}
	}
	if !slices.Equal(got, []string{want, want}) {
		t.Errorf("the two ends use %q, want %s", got, want)
	}
}
