package p2p

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

func TestBootstrapPeerIsDialledAtItsSavedAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		dir := t.TempDir()
		first := listen(t, 0, p.at(0)).start()
		t.Cleanup(func() { first.stop(t) })
		before := listen(t, 1, p.at(1, bootstrap(first), func(c *Config) { c.Dir = dir })).start()
		time.Sleep(5 * time.Second)
		before.stop(t)

		after := listen(t, 1, p.at(2, func(c *Config) {
			c.Dir = dir
			c.Bootstrap = []string{"/ip4/10.99.0.1/udp/9701/quic-v1/p2p/" + string(first.ID())}
		})).start()
		t.Cleanup(func() { after.stop(t) })
		time.Sleep(time.Minute)

		if got := after.Neighbours(); !slices.Equal(got, []wire.PeerID{first.ID()}) {
			t.Errorf("its neighbours are %v, want %s\n%s", got, first.ID(), after.logs)
		}
	})
}

// A host that has other neighbours forgets a departed one, unless that is an orderer.
func TestDepartedOrdererStaysSaved(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		dir := t.TempDir()
		orderer := listen(t, 0, p.at(0)).start()
		goes := listen(t, 1, p.at(1, bootstrap(orderer))).start()
		stays := listen(t, 2, p.at(2, bootstrap(orderer))).start()
		t.Cleanup(func() { stays.stop(t) })
		saves := listen(t, 3, p.at(3, bootstrap(stays), func(c *Config) { c.Dir = dir })).start()
		t.Cleanup(func() { saves.stop(t) })

		isSaved := func(n *node) bool {
			text, _ := os.ReadFile(filepath.Join(dir, NeighboursFile)) // it may not exist yet
			return strings.Contains(string(text), string(n.ID()))
		}
		testkit.Wait(t, "both are saved", func() bool { return isSaved(orderer) && isSaved(goes) })

		orderer.stop(t)
		goes.stop(t)
		testkit.Wait(t, "the plain member is forgotten", func() bool { return !isSaved(goes) })
		if !isSaved(orderer) {
			t.Error("the orderer is forgotten")
		}
	})
}
