package p2p

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/internal/p2p/libp2phost"
	"grapevine/internal/test/testkit"
)

// Peers that close right after the handshake do not use up connection limits: go-libp2p 0.51 leaked one in a hundred.
func TestEarlyCloseLeaksNoConnection(t *testing.T) {
	testkit.Slow(t)
	n := startNode(t, 0, func(c *Config) { c.Listen = []string{"/ip4/127.0.0.1/tcp/0"} })
	info, err := peer.AddrInfoFromString(n.Addrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	key, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tls, err := libp2phost.Securities(key, nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 250 {
		caller, err := libp2phost.New(libp2phost.Config{Key: key, TCP: tls})
		if err != nil {
			t.Fatal(err)
		}
		caller.Peerstore().AddAddrs(info.ID, info.Addrs, time.Hour)
		c, err := caller.Network().DialPeer(t.Context(), info.ID)
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		caller.Close()
	}
	n.eventuallyFree(t)
}

// eventuallyFree waits until the resource manager counts no connection.
func (n *node) eventuallyFree(t *testing.T) {
	t.Helper()
	testkit.Wait(t, "no connection counts any more", func() bool {
		conns := 0
		if err := n.libp2p.Network().ResourceManager().ViewSystem(func(s network.ResourceScope) error {
			conns = s.Stat().NumConnsInbound
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return conns == 0
	})
}
