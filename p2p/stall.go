package p2p

import (
	"time"

	"github.com/quic-go/quic-go"
)

// A QUIC connection can stall although its peer is reachable. For example, quic-go never lowers the size of its
// packets, so it repeats them in vain after the path's MTU has fallen. A new connection would work at once.
//
// The lanes' queues do not show a stall: they also stand still behind a slow receiver, and they are empty if the lost
// message fits into the congestion window. QUIC's acknowledgements show it. But a stall in both directions looks like
// an outage, which a connection should survive with its messages. So a connection is replaced after three findings:
//
//  1. Its data is not acknowledged.
//  2. A request in full packets gets no answer.
//  3. The peer is reachable, and the connection still does not recover.

// Times are counted in samples, so that a pause of this process does not look like a stall.
const (
	stallSampleEvery = time.Second
	// requestAt is the sample without progress at which the request is sent. A single one is usual after a loss.
	requestAt = 2
	// recoverySamples is how long a connection may take to recover once its peer is reachable, as after an outage (a
	// guess: several retransmissions between continents).
	recoverySamples = 3
	// ackBytes is more than the size of a packet with only acknowledgements, which is not itself acknowledged.
	ackBytes = 100
	// fullPacketBytes is the size of the packets that every path has to carry (RFC 9000 §14).
	fullPacketBytes = 1200
)

// stallStep is what a link has to do about its connection.
type stallStep int

const (
	noStall       stallStep = iota // end all checks
	nudge                          // send a small message, which QUIC's back-off does not delay
	requestAnswer                  // also send a request in full packets
	tryHandshake                   // also try whether a new connection would work
	replace                        // close the connection
)

// stallDetector decides whether a QUIC connection is replaced. It is a core. The zero value is ready for use.
type stallDetector struct {
	last      quic.ConnectionStats
	awaitsAck bool // data has left since the last sample with acknowledgements
	stalled   int  // number of samples since data began to wait for an acknowledgement
	reachable int  // number of these samples since the peer has proved to be reachable
}

// stallFindings are the results of the checks since the last sample.
type stallFindings struct {
	isAnswered, hasHandshake bool
}

// sample must be called every stallSampleEvery.
func (d *stallDetector) sample(s quic.ConnectionStats, found stallFindings) stallStep {
	last := d.last
	d.last = s

	isSending := d.awaitsAck || hasSentData(last, s)
	d.awaitsAck = isSending && !hasAcks(last, s)

	isIdle := d.stalled == 0 && !isSending
	if isIdle || d.hasProgressed(last, s) || found.isAnswered {
		*d = stallDetector{last: s}
		return noStall
	}

	d.stalled++
	switch {
	case d.stalled == requestAt:
		return requestAnswer
	case d.stalled < requestAt || !isSending: // flow control may hold back everything, including the request
		return nudge
	}

	isReachable := d.reachable > 0 || found.hasHandshake || s.PacketsReceived > last.PacketsReceived
	if !isReachable {
		return tryHandshake
	}

	d.reachable++
	patience := recoverySamples + int(4*s.SmoothedRTT/stallSampleEvery) // behind a long queue, each step takes longer
	if d.reachable > patience {
		return replace
	}
	return nudge
}

// hasSentData reports whether a connection has sent a full packet's worth of data between two samples. One that flow
// control holds back has not.
func hasSentData(before, after quic.ConnectionStats) bool {
	packets := after.PacketsSent - before.PacketsSent
	return after.BytesSent-before.BytesSent >= fullPacketBytes+packets*ackBytes
}

// hasAcks reports whether acknowledgements have arrived between two samples. quic-go does not count them, but measures
// the round trip with them.
func hasAcks(before, after quic.ConnectionStats) bool {
	return after.LatestRTT != before.LatestRTT || after.MeanDeviation != before.MeanDeviation
}

// hasProgressed reports whether data has arrived between two samples. If only small packets pass, the congestion window
// never grows. There are acknowledgements, but most of them reveal the loss of large packets. Not all do, so they no
// longer count once the request is under way, whose answer is the better proof.
func (d *stallDetector) hasProgressed(before, after quic.ConnectionStats) bool {
	if after.CongestionWindow > before.CongestionWindow {
		return true
	}
	hasLost := after.PacketsLost > before.PacketsLost
	return d.stalled < requestAt && hasAcks(before, after) && !hasLost
}
