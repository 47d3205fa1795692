package p2p

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block/sig"
	"grapevine/internal/machine/signer"
	"grapevine/internal/p2p/libp2phost"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// withExternalKey lets a host sign as through an agent.
func withExternalKey(c *Config) {
	c.Key = sig.Key(signer.External(c.Key.Public(), signer.Key(c.Key).Sign))
}

func TestHostWithAnExternalKeyHasNeighbours(t *testing.T) {
	for _, address := range []string{"/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"} {
		a := startNode(t, 1, func(c *Config) { c.Listen = []string{address}; withExternalKey(c) })
		b := startNode(t, 2, bootstrap(a))
		b.awaitSeen(t, seen{"up", a.ID(), ""})
	}
}

func TestExternalKeysAndKeysInFilesConnectOverTCP(t *testing.T) {
	inFile := func(*Config) {}
	for _, pair := range [][2]func(*Config){{withExternalKey, inFile}, {inFile, withExternalKey}, {withExternalKey, withExternalKey}} {
		listenerKey, diallerKey := pair[0], pair[1]
		onlyTCP := []string{"/ip4/127.0.0.1/tcp/0"}

		listener := startNode(t, 1, func(c *Config) { c.Listen = onlyTCP; listenerKey(c) })
		dialler := startNode(t, 2, func(c *Config) { c.Listen = onlyTCP; bootstrap(listener)(c); diallerKey(c) })
		dialler.awaitSeen(t, seen{"up", listener.ID(), ""})
	}
}

// Each stranger offers Noise first, and asks for a signed answer.
func TestLargeStrangersCauseNoSignature(t *testing.T) {
	n := startNode(t, 1, func(c *Config) {
		c.Network, c.Listen = amendable(t, 1), []string{"/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"}
		withExternalKey(c)
	})
	testkit.Wait(t, "the host has its record", func() bool { return len(n.Members()) == 1 })
	before, _ := signer.Key(n.cfg.Key).Usage()

	for i := range 1000 {
		key := testkit.Must(libp2phost.PrivateKey(testKey(100 + i)))
		securities := testkit.Must(libp2phost.Securities(key, nil))
		caller := testkit.Must(libp2phost.New(libp2phost.Config{Key: key, TCP: securities}))

		info := testkit.Must(peer.AddrInfoFromString(n.Addrs()[i%2]))
		caller.Peerstore().AddAddrs(info.ID, info.Addrs, time.Hour)
		if control, err := caller.NewStream(t.Context(), info.ID, n.protocol(wire.Control)); err == nil { // the host may have hung up
			hello := n.hello()
			hello.Instance++
			wire.NewWriter(control).Write(wire.EncodeControl(hello))
			wire.NewWriter(control).Write(wire.EncodeControl(wire.Probe{}))
		}
		caller.Close()
	}

	if after, _ := signer.Key(n.cfg.Key).Usage(); after != before {
		t.Errorf("the strangers have caused %d signatures", after-before)
	}
}
