package survey

import (
	"math"

	"grapevine/testnet/scenario"
)

// renoShare returns a network's load as a share of the most that its connections carry under its loss. That is an upper
// bound, taken at the narrowest cut around one peer or one region. Without loss the share is zero.
func renoShare(p *scenario.Plan) (share float64) {
	if p.Link.Loss == 0 {
		return 0
	}
	for peer := range p.Peers {
		share = max(share, shareOfCut(p, func(i int) bool { return i == peer }))
	}
	for region := range p.Regions {
		share = max(share, shareOfCut(p, func(i int) bool { return p.PeerPlans[i].Region == region }))
	}
	return share
}

// shareOfCut is renoShare for the connections between some peers and all others.
func shareOfCut(p *scenario.Plan, isInside func(peer int) bool) float64 {
	// This is the mean of a window that grows by a packet in each round trip, and falls to 0.7 with each loss.
	const packetBytes, decrease = 1452, 0.7
	window := packetBytes * math.Sqrt((1+decrease)/(2*(1-decrease)*p.Link.Loss))

	var capacity float64 // bytes a second, in each direction
	for i := range p.Peers {
		for j := range p.Peers {
			if isInside(i) && !isInside(j) && p.CanConnect(i, j) {
				capacity += window / (2 * p.Latency(i, j).Seconds())
			}
		}
	}
	if capacity == 0 { // all peers are on one side
		return 0
	}

	load := p.TxLoads()[0]
	var outward float64
	for _, origin := range load.TxPeers {
		if isInside(origin) {
			outward += 1 / float64(len(load.TxPeers))
		}
	}
	return max(outward, 1-outward) * load.TxRate * float64(load.TxSize) / capacity
}
