package txslice

import (
	"slices"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A slice should fill its packets. A nearly empty packet is lost as often as a full one, and each loss shrinks the
// connection's congestion window.
const (
	// SliceBytes is the target size of a slice on low-latency links. It fits into one packet on any path.
	SliceBytes = 1150
	// pacedSliceBytes is the largest target size on high-latency links: two packets at Ethernet's MTU.
	pacedSliceBytes = 2750
	// sliceFraming is the allowance for the headers of a slice and its two stream frames.
	sliceFraming = 58
)

// FitPackets adapts the size of slices to the median path MTU of the neighbours. It assumes that the relays' paths are similar.
// For a neighbour, payloadTo returns how many bytes a packet carries, or zero if that is unknown.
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

// sliceCount returns the number of slices for a batch. A large batch gets larger slices, so that each relay has one.
func (c *Core) sliceCount(bytes, relays int) int {
	// On low-latency links a relay forwards a slice to all peers in one burst. Larger slices would overflow a shallow buffer.
	size := SliceBytes
	copiesArePaced := float64(pacedSliceBytes*len(c.all)) <= minPace*c.delay.Seconds()
	if copiesArePaced {
		size = c.twoPackets
	}

	preferred := (bytes + size - 1) / size
	needed := (bytes + message.MaxSliceBytes - 1) / message.MaxSliceBytes
	return max(min(preferred, relays, message.MaxSlices), needed)
}
