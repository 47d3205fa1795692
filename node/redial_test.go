package node_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// longOutage outlasts the first, frequent dials, and the failure detector's time-outs.
const longOutage = 90 * time.Second

// awaitStored waits until a node has stored the IP addresses of others.
func (w *testNetwork) awaitStored(i int, others ...int) {
	w.t.Helper()
	testkit.Wait(w.t, "the addresses are stored", func() bool {
		text, _ := os.ReadFile(filepath.Join(w.configs[i].Dir, homefile.Neighbours)) // it may not exist yet
		isMissing := func(other int) bool { return other != i && !strings.Contains(string(text), simlinks.Address(other)) }
		return !slices.ContainsFunc(others, isMissing)
	})
}

// wantBlockAt submits a transaction to a node, and waits for a block there.
func (w *testNetwork) wantBlockAt(i int) {
	w.t.Helper()
	before := w.nodes[i].Tip().Height
	w.submit(i, w.tx("after the outage"))
	w.waitFor(90*time.Second, "a block arrives", func() bool { return w.nodes[i].Tip().Height > before })
}

// All peers have joined through the first orderer, which stays off after a power cut. The line between two sites returns late.
func TestLargeSitesMeetAgainWithoutTheirBootstrapPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ordering := raftOrdering(4)
		ordering.Type = "bft"
		g := genesisOrderedBy(t, ordering)
		w := newTestNetwork(t, 5, func(i int, c *node.Config) {
			c.Genesis, c.NewChain, c.Dir = g, true, t.TempDir()
			c.Bootstrap = c.Bootstrap[:min(i, 1)]
		})
		defer w.stop()
		w.genesis = g
		w.awaitReady()
		w.commit(4, w.tx("first"), time.Minute)

		survivors := []int{1, 2, 3, 4}
		for _, i := range survivors {
			w.awaitStored(i, survivors...)
		}
		w.disconnect(survivors...)
		for i := range w.nodes {
			w.stopNode(i)
		}

		isAtFirstSite := func(a net.Addr) bool { return simlinks.Host(a) <= 2 }
		w.partition.Store(new(func(from, to net.Addr) bool { return isAtFirstSite(from) != isAtFirstSite(to) }))
		for _, i := range survivors {
			w.restart(i, func(c *node.Config) { c.NewChain = false })
		}
		time.Sleep(longOutage) // virtual

		w.partition.Store(nil)
		w.wantBlockAt(4)
	})
}

// A member that only dials out has joined through a peer that is gone. The only orderer announces its departure, and returns.
func TestLargeOrdererIsDialledAfterACleanStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orderer, introducer, member = 0, 1, 2
		const unreachable = 99 // the host whose address the member publishes
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			c.Dir, c.NewChain = t.TempDir(), true
			if i == member {
				c.Bootstrap = c.Bootstrap[introducer:]
				c.Advertise = []string{simlinks.Address(unreachable)}
			}
		})
		defer w.stop()
		w.commit(member, w.tx("first"), time.Minute)
		w.awaitStored(orderer, unreachable) // so the member counts for its startup quorum

		w.stopNode(introducer)
		w.stopNode(orderer)
		time.Sleep(longOutage) // virtual

		w.restart(orderer, func(c *node.Config) { c.NewChain = false })
		w.wantBlockAt(member)
	})
}

// A member knows the orderer by a name, and DNS is down when the orderer restarts. Only the member can dial by then.
func TestLargeOrdererIsDialledWithoutDNS(t *testing.T) {
	t.Run("the member has dialled", func(t *testing.T) { redialWithoutDNS(t, 1, 0) })
	t.Run("the orderer has dialled", func(t *testing.T) { redialWithoutDNS(t, 0, 1) })
}

func redialWithoutDNS(t *testing.T, dialler, listener int) {
	synctest.Test(t, func(t *testing.T) {
		const orderer, member = 0, 1
		w := openNodes(t, 2, usualLink, func(i int, c *node.Config) {
			addrs := []string{orderer: "/dns4/orderer.test/udp/4001/quic-v1", member: simlinks.Address(member)}
			c.Dir, c.NewChain = t.TempDir(), true
			c.Advertise, c.Bootstrap = addrs[i:i+1], nil
			if i == dialler {
				c.Bootstrap = []string{addrs[listener] + "/p2p/" + genesis.PeerID(nodeKey(listener).Public())}
			}
		})
		defer w.stop()

		var isDNSDown atomic.Bool
		ordererIP := netip.MustParseAddr(w.configs[orderer].SourceIP.String())
		ctx := intercept.With(t.Context(), intercept.Hooks{Lookup: func(context.Context, string, string) ([]netip.Addr, error) {
			if isDNSDown.Load() {
				return nil, errors.New("no name server answers")
			}
			return []netip.Addr{ordererIP}, nil
		}})
		w.run(orderer)
		w.processes[member] = simlinks.Start(ctx, w.nodes[member].Run)
		w.commit(member, w.tx("first"), time.Minute)
		w.awaitStored(member, orderer)

		isDNSDown.Store(true)
		w.stopNode(orderer)
		w.partition.Store(new(behindFirewalls(member, 2)))
		time.Sleep(longOutage) // virtual

		w.restart(orderer, func(c *node.Config) { c.NewChain = false })
		w.wantBlockAt(member)
	})
}
