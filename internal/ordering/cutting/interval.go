package cutting

import (
	"time"

	"grapevine/block"
)

const (
	// perNeighbour is the share of the least interval for each neighbour. An announcement takes a quarter of it on an uplink of 50 Mbit/s.
	perNeighbour = 250 * time.Microsecond
	// codedPerNeighbour is the same for a coded block in a full mesh, of which each neighbour gets a Merkle cap and the ID list.
	// On short links, these would otherwise fill the orderer's uplink.
	codedPerNeighbour = 3 * perNeighbour
	// maxInterval is the greatest least interval.
	maxInterval = 200 * time.Millisecond
	// minRelayedInterval is the least interval in a large network with short round trips. It trades latency for fewer
	// announcements and less parity.
	minRelayedInterval = 40 * time.Millisecond
	// worthRelaying is the size of a body beside which the announcements and the parity of a block in a large network are small.
	// Such a block gains nothing by waiting.
	worthRelaying = 64 << 10
)

// leastInterval returns the least time from the last block to one with a body of the given size.
//
// In a full mesh a block costs each peer a few small messages. A transaction takes a round trip from its peer to all ledgers anyway, so
// that half as much again is little to wait. In a large network each peer gets the announcement from three neighbours, and each
// block has its own parity. There a small block waits a round trip for more transactions.
func leastInterval(n Network, bytes int) time.Duration {
	share := perNeighbour
	if n.FullMesh && bytes > block.CodedAbove {
		share = codedPerNeighbour
	}

	d := max(n.RoundTrip/2, time.Duration(n.Neighbours)*share)
	if !n.FullMesh && n.Neighbours > 0 {
		d = max(d, minRelayedInterval)
		isMostlyOverhead := bytes < worthRelaying
		if isMostlyOverhead {
			d = max(d, n.RoundTrip)
		}
	}
	return min(d, maxInterval)
}
