package p2p

import (
	"slices"
	"testing"
	"time"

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
