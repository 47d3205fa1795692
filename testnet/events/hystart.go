package events

// hystart ends slow start when the round-trip time grows (Ha and Rhee, "Taming the Elephants: New
// TCP Slow Start", 2011, §4, with quic-go's bounds of 4 and 16 ms).
type hystart struct {
	until   instant // segments sent from then on belong to the next round
	minRTT  int64   // minimum over the round's first hystartSamples packets
	packets int64   // number of these packets so far
}

// hystartSamples is how many packets of a round are measured.
const hystartSamples = 8

// endsSlowStart says whether an acknowledged segment shows that the round-trip time has grown.
func (h *hystart) endsSlowStart(p *segment, f *flow) bool {
	took := f.lastRTT
	if p.sent >= h.until {
		*h = hystart{until: p.sent + took, minRTT: took}
	}
	if h.packets >= hystartSamples {
		return false // this round is already judged
	}
	h.packets += (p.bytes + packet - 1) / packet
	h.minRTT = min(h.minRTT, took)
	allowedGrowth := min(max(f.minRTT/8, 4e6), 16e6)
	return h.packets >= hystartSamples && h.minRTT > f.minRTT+allowedGrowth && f.window >= 16*packet
}
