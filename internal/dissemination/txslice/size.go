package txslice

import (
	"slices"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A slice should fill its packets. A packet for its last few bytes is lost as often as a full one, and each loss shrinks the
// connection's congestion window.
const (
	// SliceBytes is the size of a slice while a batch has fewer slices than there are relays. It fills a packet on any path.
	SliceBytes = 1150
	// pacedSliceBytes bounds that size on long links. It fills two packets on a path with Ethernet's MTU.
	pacedSliceBytes = 2750
	// sliceFraming is what two packets carry besides the data of their slice.
	sliceFraming = 58
)

// FitPackets sizes the slices for the packets to the median neighbour, which stands for the relays' paths too. For a
// neighbour, payloadTo returns how many bytes a packet carries, or zero if that is unknown.
func (c *Core) FitPackets(payloadTo func(wire.PeerID) int) {
	var payloads []int
	for _, n := range c.all {
		if payload := payloadTo(n.id); payload > 0 {
			payloads = append(payloads, payload)
		}
	}
	if len(payloads) == 0 {
		return
	}

	slices.Sort(payloads)
	fitting := 2*payloads[len(payloads)/2] - sliceFraming
	c.twoPackets = min(max(fitting, 2*SliceBytes), pacedSliceBytes)
}

// sliceCount returns into how many slices a batch is cut.
func (c *Core) sliceCount(bytes, relays int) int {
	// On short links a relay sends its copies almost at once, and larger ones would overflow a short queue.
	size := SliceBytes
	copiesArePaced := float64(pacedSliceBytes*len(c.all)) <= minPace*c.delay.Seconds()
	if copiesArePaced {
		size = c.twoPackets
	}

	preferred := (bytes + size - 1) / size
	needed := (bytes + message.MaxSliceBytes - 1) / message.MaxSliceBytes
	return max(min(preferred, relays, message.MaxSlices), needed)
}
