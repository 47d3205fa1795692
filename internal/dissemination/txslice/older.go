package txslice

import (
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Peers of protocol versions 20 and 21 know slices, but no predecessors. They cannot read this peer's batches, and the
// order of their own rests on that of their connection. This peer receives and relays those as they do.

func (c *Core) isOlder(id wire.PeerID) bool { return c.byID[id] != nil && c.byID[id].isOlder }

// Hold queues the pushed transactions of an older neighbour behind its sliced batches, which they would overtake. It
// returns false if the driver can pool the transactions at once.
func (c *Core) Hold(from wire.PeerID, m *message.Txs) bool {
	if !c.isOlder(from) {
		return false
	}
	s := c.streamOf(from)
	if s == nil || len(s.inOrder)+len(s.ready) == 0 {
		return false
	}

	cost := max(message.Size(m), SliceBytes) + len(m.Txs)*overhead
	if b := (&heldBatch{Batch: Batch{Origin: from, From: from, Txs: m}}); c.charge(b, cost) {
		s.inOrder = append(s.inOrder, b)
		s.advanceInOrder()
	}
	return true
}

// advanceInOrder makes an older origin's batches ready, up to the first incomplete one.
func (s *stream) advanceInOrder() {
	for len(s.inOrder) > 0 && s.inOrder[0].missing == 0 {
		s.ready = append(s.ready, s.inOrder[0])
		s.inOrder[0] = nil
		s.inOrder = s.inOrder[1:]
	}
}
