package spread

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// IdleNeighbours returns the neighbours that will probably relay nothing of a block that this peer has just produced, and
// how long their announcements can wait. They get their first shards a hop later than the relays, and until then their
// announcements would only delay shards in this peer's uplink.
func (s *Spreader) IdleNeighbours(id block.ID) (idle []wire.PeerID, wait time.Duration) {
	b := s.entry(id)
	if b == nil || b.source == nil || b.planned == 0 || !s.fullMesh() {
		return nil, 0
	}
	relays, bytes := s.pacer.expectedRelays(b)
	wait = time.Duration(float64(bytes) / s.pacer.sendRate() * float64(time.Second))
	for _, n := range s.peers {
		wait = min(wait, n.latency/2) // a guess: less than the hop from a relay
	}
	idle = s.idsOf(func(n *neighbour) bool { return !relays[n.id] && !s.orderers.Has(n.id) }) // see sendToVoters
	if len(idle) == 0 || wait < sendInterval {
		return nil, 0
	}
	return idle, wait
}

// expectedRelays returns the relays to which the batches of a block have been sent or will probably be sent, and the size of
// these batches.
func (p *pacer) expectedRelays(b *entry) (relays map[wire.PeerID]bool, bytes int) {
	relays = map[wire.PeerID]bool{}
	next := b.source.nextRelay
	for _, batch := range slices.Concat(p.inFlight, p.queue) {
		if batch.block != b {
			continue
		}
		bytes += batch.size
		if group := batch.group; group.to != "" {
			relays[group.to] = true
		} else if batch == group.batches[0] {
			relays[b.source.relays[next%len(b.source.relays)]] = true
			next++
		}
	}
	return relays, bytes
}
