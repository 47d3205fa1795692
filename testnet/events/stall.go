package events

import (
	"time"

	"grapevine/internal/p2p/upkeep"
	"grapevine/testnet/scenario"
)

// During an outage, QUIC's probes back off, so a connection could idle for many seconds after it. A node's stall detection
// (p2p/stall.go) prevents that. It reads quic-go's counters, so this file models its two effects.

// handshakeTimeout is the time after which a node gives up a handshake, and begins the next one.
const handshakeTimeout = 5 * time.Second

// handshakePackets are the times after a handshake's start at which QUIC sends its first packet, until that is answered.
var handshakePackets = []time.Duration{0, 200 * time.Millisecond, 600 * time.Millisecond, 1400 * time.Millisecond, 3 * time.Second}

// recoverFromOutage handles a flow whose packets pass again. It may be nil.
func (w *world) recoverFromOutage(f *flow, outage time.Duration) {
	if f == nil || w.out.Protocol != scenario.Grapevine {
		return
	}
	endedAt := w.now
	isStalled := func() bool { return !f.dead && f.probes > 0 && f.lastAcked < endedAt && w.passes(f.from, f.to) }

	nudge := handlerFunc(func(w *world) {
		if isStalled() && f.hasRoomForNudge() {
			f.nextProbe = w.now
			f.pump(w)
		}
	})
	roundTrip := time.Duration(f.rtt)
	handshakeEnds := untilHandshake(outage, roundTrip) + 2*time.Duration(f.latency)

	w.after(min(upkeep.StallSampleEvery, handshakeEnds), nudge)
	w.after(handshakeEnds+upkeep.LastChance(roundTrip), handlerFunc(func(w *world) {
		if isStalled() {
			w.disconnect(f.from, f.to)
		}
	}))
}

// untilHandshake returns the time from the end of an outage until a node sends the next packet of a new handshake.
func untilHandshake(outage, roundTrip time.Duration) time.Duration {
	const firstSample = upkeep.StallSampleEvery / 2 // on average; it still has acknowledgements
	step := upkeep.StallStep(roundTrip)

	begins := firstSample + upkeep.SilentSteps*step
	if outage < begins { // the neighbour's packets have ended the silence
		return firstSample + upkeep.StalledSteps*step - outage
	}

	elapsed := (outage - begins) % handshakeTimeout
	for _, sent := range handshakePackets {
		if sent >= elapsed {
			return sent - elapsed
		}
	}
	return handshakeTimeout - elapsed
}

// hasRoomForNudge says whether the messages of an outage fit into the congestion window. Unlike this model's, a real window does not
// shrink before an acknowledgement reveals the losses.
func (f *flow) hasRoomForNudge() bool {
	waiting := f.bytesStuck
	for l := f.lanes; l != nil; l = l.next {
		waiting += l.unsent
	}
	return waiting < max(f.window, initialWindow)
}
