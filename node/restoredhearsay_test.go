package node_test

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/chain"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/simlinks"
	"grapevine/node"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// zeroAges says that each relayed heartbeat has just been sent.
func zeroAges(_ wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
	if lane != wire.Control {
		return [][]byte{msg}
	}
	m, err := gossipIn(msg)
	if err != nil {
		return [][]byte{msg}
	}
	var beats []membership.Beat
	switch m := m.(type) {
	case *membership.Check:
		beats = m.Beats.List
	case *membership.Digest:
		beats = m.Beats.List
	case *membership.Liveness:
		for i := range m.Beats {
			m.Beats[i].Age = 0
		}
	default:
		return [][]byte{msg}
	}
	for i := range beats {
		beats[i].Age = 0
	}
	return [][]byte{wire.EncodeControl(wire.Membership(membership.Encode(m)))}
}

// Node 2 has the last block and is down. One of five members relays its last heartbeat with a false age.
func TestLargeRollCallTakesNoRelayedHeartbeatForAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1), add(2), add(3), add(4)), time.Minute)
		var kept [][]byte // what node 1 has told the orderer
		var send func(wire.PeerID, wire.Lane, []byte) bool
		turn, orderer := make(chan bool, 1), w.nodes[0].ID()
		w.stopNode(1)
		w.configs[1].Registry = prometheus.NewRegistry()
		w.nodes[1] = w.open(1)
		w.processes[1] = simlinks.Start(intercept.With(t.Context(), intercept.Hooks{
			Attach: func(s func(wire.PeerID, wire.Lane, []byte) bool, _ func([]byte) error) { send = s },
			Outgoing: func(to wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
				out := zeroAges(to, lane, msg)
				if m, _ := gossipIn(msg); lane == wire.Control {
					if c, ok := m.(*membership.Check); ok && len(c.Beats.List) > 0 {
						turn <- true
						kept = append(kept, out[0])
						<-turn
					}
				}
				return out
			},
		}), w.nodes[1].Run)
		dir := w.copyHome(0)
		markRestored(t, dir)
		side := func(a net.Addr) bool { return simlinks.Host(a) == 0 || simlinks.Host(a) == 2 }
		cut := func(a, b net.Addr) bool { return side(a) != side(b) }
		w.partition.Store(&cut)
		last := w.lastBlockAtTwo(0)
		time.Sleep(time.Second)
		w.partition.Store(nil)
		turn <- true
		replay := slices.Clone(kept[max(0, len(kept)-6):])
		<-turn
		time.Sleep(time.Minute)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
		time.Sleep(8 * time.Second)
		for _, m := range replay {
			send(orderer, wire.Control, m)
			time.Sleep(time.Second)
		}
		w.wantNoOtherBlock(0, last)
	})
}

func gossipIn(msg []byte) (membership.Message, error) {
	c, _ := wire.DecodeControl(slices.Clone(msg))
	raw, _ := c.(wire.Membership)
	return membership.Decode(raw)
}
