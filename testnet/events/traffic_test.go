package events

import (
	"testing"

	"grapevine/p2p/wire"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// The fractions of an interval add up at the hub, but not at its edges.
func TestHubReceivesNoMoreHeartbeatsThanItsEdgesSend(t *testing.T) {
	lifetime := int64(wire.KeepaliveEvery) * 3 / 2
	w := &world{
		out:   &outcome.Outcome{Protocol: scenario.Grapevine},
		peers: []*peer{{linked: 2 * lifetime}, {linked: lifetime}, {linked: lifetime}},
	}

	traffic := w.traffic()

	received, sent := traffic[0].Received, traffic[1].Sent+traffic[2].Sent
	if received != 3*beatBytes || received > sent {
		t.Errorf("the hub received %d bytes, and its edges sent %d; want %d, and at least as many", received, sent, 3*beatBytes)
	}
}
