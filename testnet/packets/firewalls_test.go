package packets

import (
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// The firewalls of docs/network.md: only the orderers accept connections, so they alone can relay shards.
func TestSoakOnlyOrderersAcceptConnections(t *testing.T) {
	const (
		warmUp, loadSeconds = 10, 4 // members report their reach after some seconds
		gap                 = 20 * time.Millisecond
	)
	for name, x := range map[string]struct {
		peers, orderers int
		txs, size       int     // of the request in each gap
		wantP99         float64 // in milliseconds
	}{
		"16 peers":     {16, 4, 10, 250, 700},
		"30 peers":     {30, 4, 10, 250, 700},
		"large blocks": {16, 4, 5, 2000, 2000}, // of 170 kB, so that each relay uploads five bodies
		"two orderers": {12, 2, 10, 250, 700},  // too few for relays
	} {
		t.Run(name, func(t *testing.T) {
			c := &consortium{
				seconds:   warmUp + loadSeconds,
				change:    func(s *scenario.Scenario) { s.Peers, s.Orderers = x.peers, x.orderers },
				isBlocked: func(from, to int, _ time.Duration) bool { return from >= x.orderers && to >= x.orderers },
			}
			members := x.peers - x.orderers
			for i := range members {
				c.clients = append(c.clients, client{
					peer: x.orderers + i, txs: x.txs, size: bytesEach(x.size),
					every: time.Duration(members) * gap, from: warmUp*time.Second + time.Duration(i)*gap,
				})
			}

			o := c.play(t)
			f := o.Row().Txs
			t.Logf("one member got %v", c.serviceAt(o, x.orderers, warmUp))
			testkit.AtMost(t, "p99 in ms", float64(f.AllP99), x.wantP99)
			if f.Refused > 0 || c.overtaken > 0 {
				t.Errorf("%d transactions were refused, and %d overtaken", f.Refused, c.overtaken)
			}
		})
	}
}
