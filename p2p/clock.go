package p2p

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/p2p/wire"
)

// clocks compares this machine's clock with the neighbours' clocks. No protocol rule depends on synchronized clocks. But a
// peer whose clock is more than an hour behind refuses new TLS certificates, blocks contain the time of the orderer's
// clock, and latencies are measured as differences between two clocks.
type clocks struct {
	started          time.Time // when the host was created, with a monotonic clock reading
	differenceLogged bool      // the latest log line says that the clocks differ; owned by the loop
}

const (
	// clockLogAbove is the offset above which a warning is logged. The offsets of clocks that NTP synchronizes are smaller.
	clockLogAbove = 50 * time.Millisecond
	// clockAgreesBelow is the offset below which the clocks agree again, so that the next warning can be logged.
	clockAgreesBelow = clockLogAbove / 2
	// maxHelloDelay is the assumed maximum transmission time of a Hello.
	maxHelloDelay = 5 * time.Second
	// clockDrift is the maximum drift per second between two clocks that NTP synchronizes: RFC 5905 (§11.3) allows
	// 500 µs for each clock.
	clockDrift = time.Millisecond
	// minClocks is the minimum number of clocks whose median is correct if one of them is wrong.
	minClocks = 3
)

// offsetRange has the bounds of a clock offset, which is the time by which the neighbour's clock is ahead of this machine's
// clock. The neighbour reads its clock after it has received the time of this machine's clock, and before this host receives
// the answer. So each exchange of clock times gives a lower and an upper bound. The true offset is in the intersection of all
// these intervals (Marzullo and Owicki, Maintaining the time in a distributed system, 1983).
type offsetRange struct {
	low, high  time.Duration
	at         time.Time     // when the bounds were measured
	adjustment time.Duration // value of clocks.adjustment when the bounds were measured
}

// widened returns the bounds after the offset may have changed by a given time in either direction.
func (s offsetRange) widened(by time.Duration) offsetRange {
	s.low, s.high = s.low-by, s.high+by
	return s
}

// narrow intersects the bounds with the bounds of a new measurement. If this machine's clock was set between the two
// measurements, the neighbour may have received the time from before or after the step. So the bounds of both measurements
// are widened by the step. A suspension of the machine has the same effect as a step of the clock.
func (s *offsetRange) narrow(measured offsetRange) {
	if measured.high < measured.low {
		return // a clock was set during the measurement
	}
	if s.at.IsZero() { // the first measurement
		*s = measured
		return
	}
	step := (measured.adjustment - s.adjustment).Abs()
	drift := time.Duration(measured.at.Sub(s.at).Seconds() * float64(clockDrift))
	previous := s.widened(step + drift)
	measured = measured.widened(step)
	low, high := max(previous.low, measured.low), min(previous.high, measured.high)
	if low <= high { // otherwise the neighbour's clock was set, and only the new bounds are valid
		measured.low, measured.high = low, high
	}
	*s = measured
}

// estimate returns 0 if 0 is within the bounds, and otherwise the middle of the bounds. Within the bounds 0 is the best
// estimate, since the offset of synchronized clocks is smaller than a network's delays.
func (s offsetRange) estimate() time.Duration {
	if s.low <= 0 && s.high >= 0 {
		return 0
	}
	return s.low + (s.high-s.low)/2
}

// minimum returns the offset within the bounds that is nearest to 0.
func (s offsetRange) minimum() time.Duration { return max(s.low, min(s.high, 0)) }

// adjustment returns the time by which this machine's clock was set forward since the host was created. This is the
// difference between the elapsed times of the wall clock and of the monotonic clock. Round(0) removes the monotonic reading.
func (c *clocks) adjustment(now time.Time) time.Duration {
	return now.Round(0).Sub(c.started.Round(0)) - now.Sub(c.started)
}

// updateClockOffset updates the bounds with the two clock times in a message of the peer. theirs is the time of the peer's
// clock, and ours is the time of this machine's clock as extrapolated by the peer. ours is the zero time if the peer has not
// received a time from this machine yet.
func (l *link) updateClockOffset(now time.Time, theirs, ours time.Time) {
	measured := offsetRange{low: theirs.Sub(now.Round(0)), high: theirs.Sub(ours), at: now, adjustment: l.host.clocks.adjustment(now)}
	if ours.IsZero() {
		measured.high = measured.low + maxHelloDelay
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastClock, l.lastClockAt = theirs, now
	l.clockOffset.narrow(measured)
}

// keepalive returns a Keepalive with the time of this machine's clock, and with the extrapolated time of the peer's clock if
// the peer has sent a time.
func (l *link) keepalive(now time.Time) wire.Keepalive {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := wire.Keepalive{SenderClock: now}
	if !l.lastClock.IsZero() {
		k.ReceiverClock = l.lastClock.Add(now.Sub(l.lastClockAt))
	}
	return k
}

// clockOffsetAt returns the current bounds of the peer's clock offset.
func (l *link) clockOffsetAt(now time.Time) offsetRange {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clockOffset.widened((l.host.clocks.adjustment(now) - l.clockOffset.adjustment).Abs())
}

// medianClockOffset returns the median offset of the neighbours' clocks, and the number of clocks in the median. If this host has
// selected at least minClocks neighbours, only their clocks count, since the other neighbours may be identities of one
// attacker.
func (t *linkTable) medianClockOffset(now time.Time) (ahead offsetRange, clocks int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var all, selected []offsetRange
	for _, l := range t.neighbours {
		all = append(all, l.clockOffsetAt(now))
		if l.selected {
			selected = append(selected, all[len(all)-1])
		}
	}
	if len(selected) >= minClocks {
		all = selected
	}
	return median(all), len(all)
}

// median returns the median of the lower bounds and the median of the upper bounds. If the number of ranges is even, median
// returns the lower one of the two middle lower bounds, and the higher one of the two middle upper bounds.
func median(all []offsetRange) offsetRange {
	if len(all) == 0 {
		return offsetRange{}
	}
	var low, high []time.Duration
	for _, s := range all {
		low, high = append(low, s.low), append(high, s.high)
	}
	slices.Sort(low)
	slices.Sort(high)
	return offsetRange{low: low[(len(low)-1)/2], high: high[len(high)/2]}
}

// ClockOffset estimates the time by which a neighbour's clock is ahead of this machine's clock. For a peer that is no
// neighbour it returns the median of the neighbours' offsets. It returns 0 if the measurements are consistent with equal
// clocks.
func (h *Host) ClockOffset(p wire.PeerID) time.Duration {
	now := time.Now()
	l := h.table.neighbourLink(p)
	switch {
	case p == h.ID():
		return 0
	case l != nil:
		return l.clockOffsetAt(now).estimate()
	}
	ahead, _ := h.table.medianClockOffset(now)
	return ahead.estimate()
}

// checkClocks passes the median offset to the membership core. It logs when the offset becomes large, and when it becomes
// small again.
func (h *Host) checkClocks(now time.Time) {
	offset, clocks := h.table.medianClockOffset(now)
	h.members.SetClockOffset(offset.estimate())
	switch difference := offset.minimum().Abs(); {
	case !h.clocks.differenceLogged && difference > clockLogAbove:
		h.clocks.differenceLogged = true
		h.log.Warn("clock differs from the neighbours'", "ahead", -offset.estimate(), "neighbours", clocks,
			"remedy", "set this machine's clock (NTP), if it is not theirs that are wrong")
	case h.clocks.differenceLogged && difference < clockAgreesBelow:
		h.clocks.differenceLogged = false
		h.log.Info("clock agrees with the neighbours' again", "neighbours", clocks)
	}
}

// ClockError returns an error if the host has no neighbour because this machine's clock is behind. The host then rejects the
// other peers' certificates as not valid yet.
func (h *Host) ClockError() error {
	if err := h.table.clockError.Load(); err != nil {
		return *err
	}
	return nil
}

// explainCertificate adds the remedies to a dial error whose cause is a clock. A peer makes its certificates when it starts, so they outlast
// a correction of its clock. If the host has no neighbour, explainCertificate also stores the error for ClockError.
func (h *Host) explainCertificate(now time.Time, err error) error {
	if err == nil || !isNotYetValid(err) {
		return err
	}
	const remedy = "set the clock (NTP), or restart that peer if its clock was ahead when it started"
	err = fmt.Errorf("this machine's clock shows %s, and the peer's certificate begins later: %s: %w", now.UTC().Format(time.RFC3339), remedy, err)
	if h.table.count() == 0 {
		clockError := errors.New("no connection: " + err.Error())
		h.table.clockError.Store(&clockError)
	}
	return err
}

// isNotYetValid reports whether an error is about a certificate that is not valid yet. It compares texts, since libp2p does
// not wrap the original error.
func isNotYetValid(err error) bool {
	return strings.Contains(err.Error(), "not yet valid") && strings.Contains(err.Error(), "is before")
}

// isCertificateRefused reports whether the peer has rejected this host's certificate.
func isCertificateRefused(cause error) bool {
	return cause != nil && strings.Contains(cause.Error(), "bad certificate")
}
