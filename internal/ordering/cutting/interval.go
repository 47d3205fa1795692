package cutting

import (
	"time"

	"grapevine/block"
)

const (
	// perNeighbour is the share of the least interval for each neighbour. An announcement takes a quarter of it on an uplink of 50 Mbit/s.
	perNeighbour = 250 * time.Microsecond
	// codedPerNeighbour is the same for a coded block in a full mesh, of which each neighbour gets a Merkle cap and the ID list.
	// Without it, blocks fill the uplink of an orderer among 120 peers with 28 Mbit/s and 2 ms.
	codedPerNeighbour = 3 * perNeighbour
	// maxInterval is the greatest least interval.
	maxInterval = 200 * time.Millisecond
	// minRelayedInterval is the least interval in a large network with short round trips. Without it, 50 peers with links of
	// 2 ms and 400 transactions a second commit in half the time, but receive 18 % more bytes.
	minRelayedInterval = 40 * time.Millisecond
	// worthRelaying is the size of a body beside which the announcements and the parity of a block in a large network are small.
	// If such blocks waited a round trip too, the p99 of 40 peers with 2 MB of transactions a second would be 15 % higher.
	worthRelaying = 64 << 10
)

// leastInterval returns the least time from the last block to one with a body of the given size.
//
// In a full mesh a block costs each peer a few small messages. A transaction takes a round trip from its peer to all ledgers anyway, so
// that half as much again is little to wait. In a large network each peer gets the announcement from three neighbours, and each
// block has its own parity. There a small block waits a round trip for more transactions. With 100 peers and 400 transactions a second,
// two would save 8 % of the bytes and cost 75 ms, and a half would be no faster.
func leastInterval(n Network, bytes int) time.Duration {
	share := perNeighbour
	if n.FullMesh && bytes > block.CodedAbove {
		share = codedPerNeighbour
	}

	d := max(n.RoundTrip/2, time.Duration(n.Neighbours)*share)
	if !n.FullMesh && n.Neighbours > 0 {
		d = max(d, minRelayedInterval)
		if bytes < worthRelaying {
			d = max(d, n.RoundTrip)
		}
	}
	return min(d, maxInterval)
}
