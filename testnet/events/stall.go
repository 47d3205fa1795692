package events

import (
	"time"

	"grapevine/testnet/scenario"
)

// During an outage, QUIC's probes back off, so a connection could idle for many seconds after it. A node's stall detection
// (p2p/stall.go) prevents that. It reads quic-go's counters, so this file models its two effects.
const (
	// nudgeAfter is the interval of the small messages that a node sends on a stalled connection.
	nudgeAfter = time.Second
	// replaceAfter is how long a node needs to find its neighbour reachable again, and to give up waiting for the connection.
	replaceAfter = 5 * time.Second
)

// recoverFromOutage handles a flow whose packets pass again. It may be nil.
func (w *world) recoverFromOutage(f *flow) {
	if f == nil || w.out.Protocol != scenario.Grapevine {
		return
	}
	endedAt := w.now
	isStalled := func() bool { return !f.dead && f.probes > 0 && f.lastAcked < endedAt && w.passes(f.from, f.to) }

	w.after(nudgeAfter, handlerFunc(func(w *world) {
		if isStalled() && f.hasRoomForNudge() {
			f.nextProbe = w.now
			f.pump(w)
		}
	}))
	w.after(replaceAfter, handlerFunc(func(w *world) {
		if isStalled() {
			w.disconnect(f.from, f.to)
		}
	}))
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
