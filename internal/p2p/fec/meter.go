package fec

import (
	"iter"
	"math"
	"slices"
	"time"

	"grapevine/p2p/wire"
)

const (
	// sampleEvery is the least interval between two samples of all connections.
	sampleEvery = 200 * time.Millisecond
	// The times after which a sample has lost about two thirds of its weight.
	lossMemory  = 30 * time.Second
	queueMemory = 5 * time.Second
	// A connection is busy if it has sent more than busyBytes between two samples, or if its packets wait longer than maxQueueDelay.
	// Its losses are then probably those of a full queue, which parity would make worse.
	busyBytes     = 32 << 10
	maxQueueDelay = 25 * time.Millisecond
	// packetBytes is the size of a full packet.
	packetBytes = 1452
	// chancePackets is how many packets a connection may lose before it counts as worse than the others.
	chancePackets = 3
)

// History is what a Meter remembers of one connection. The zero value is that of a new connection.
type History struct {
	sent, lost         float64 // bytes, weighted by their age
	lastSent, lastLost int     // the connection's counters at the last sample
	wasBusy            bool    // at the last sample; a loss is detected a round trip after it has happened

	// Of about the last queueMemory, busy or not:
	recent         float64 // bytes that were sent
	recentUnqueued float64 // bytes that were lost while the packets waited in no long queue
	wasQueueing    bool    // at the last sample
}

// Meter estimates the share of bytes that connections lose without being busy. One connection carries too few packets to tell a
// loss of 1 % from none, so the meter also estimates what all have in common. The zero value is ready for use.
type Meter struct {
	sampledAt time.Time
	common    float64
	queueing  time.Duration
}

// Conditions describe a connection. The zero value stands for one without loss, or without datagrams.
type Conditions struct {
	Loss      float64
	Rate      float64       // bytes a second that the connection has recently sent
	Queueing  time.Duration // the recent peak at an eighth of all connections: about how long a message for all neighbours takes to leave
	wire.Path               // the driver adds it
}

// Measure returns the estimates for one connection. It first takes a sample of all connections, if one is due.
func (m *Meter) Measure(now time.Time, of *History, all iter.Seq2[*History, wire.Path]) Conditions {
	if age := now.Sub(m.sampledAt); age >= sampleEvery {
		weight := weightAfter(age, lossMemory)
		var used []*History
		var queueing []time.Duration
		for h, path := range all {
			h.sampleRecent(path, weightAfter(age, queueMemory))
			if h.sample(path, weight); h.sent > 0 {
				used = append(used, h)
			}
			queueing = append(queueing, path.QueueDelay)
		}
		m.sampledAt, m.common, m.queueing = now, m.commonLoss(used), time.Duration(float64(m.queueing)*weightAfter(age, queueMemory))
		if slices.Sort(queueing); len(queueing) > 1 {
			m.queueing = max(m.queueing, min(queueing[len(queueing)*7/8-1], 4*maxQueueDelay))
		}
	}

	ownLoss := (of.lost - chancePackets*packetBytes) / max(of.sent, 1)
	return Conditions{Loss: max(m.common, ownLoss), Rate: of.recent / queueMemory.Seconds(), Queueing: m.queueing}
}

// IsLimitedByLoss reports whether a connection with a one-way delay has recently sent at least half of what Reno reaches
// with its loss. That is the bound of Mathis, Semke, Mahdavi and Ott (1997). The losses of a long queue do not count.
func (h *History) IsLimitedByLoss(delay time.Duration) bool {
	loss := h.recentUnqueued / max(h.recent, 1)
	if loss < minLoss || delay < minDelay {
		return false
	}

	roundTrip := 2 * delay.Seconds()
	bound := packetBytes / roundTrip * math.Sqrt(1.5/loss)
	return h.recent/queueMemory.Seconds() >= bound/2
}

func weightAfter(age, memory time.Duration) float64 {
	return memory.Seconds() / (memory.Seconds() + age.Seconds())
}

// sampleRecent is like sample for the recent figures, and comes before it.
func (h *History) sampleRecent(path wire.Path, weight float64) {
	isQueueing := path.QueueDelay > maxQueueDelay
	if !isQueueing && !h.wasQueueing {
		h.recentUnqueued += float64(max(path.BytesLost-h.lastLost, 0))
	}
	h.wasQueueing = isQueueing

	h.recentUnqueued *= weight
	h.recent = (h.recent + float64(path.BytesSent-h.lastSent)) * weight
}

// sample adds what a connection has sent and lost since the last sample. Weight is that of the earlier samples.
func (h *History) sample(path wire.Path, weight float64) {
	sent, lost := path.BytesSent-h.lastSent, max(path.BytesLost-h.lastLost, 0)
	isBusy := sent > busyBytes || path.QueueDelay > maxQueueDelay
	h.sent, h.lost = h.sent*weight, h.lost*weight
	if !isBusy && !h.wasBusy {
		h.sent, h.lost = h.sent+float64(sent), h.lost+float64(lost)
	}
	h.lastSent, h.lastLost, h.wasBusy = path.BytesSent, path.BytesLost, isBusy
}

// commonLoss returns a mean that a few connections cannot raise far. None weighs more than the median one, or counts with more than
// a packet above twice the last estimate. The losses of the worst one do not count at all.
func (m *Meter) commonLoss(used []*History) float64 {
	if len(used) == 0 {
		return 0
	}
	sizes := make([]float64, len(used))
	for i, h := range used {
		sizes[i] = h.sent
	}
	slices.Sort(sizes)
	var allSent, allLost, worst float64
	for _, h := range used {
		sent := min(h.sent, sizes[len(sizes)/2])
		lost := min(h.lost*sent/h.sent, packetBytes+2*m.common*sent)
		allSent, allLost, worst = allSent+sent, allLost+lost, max(worst, lost)
	}
	// Busy connections add no samples. Without a floor, the ratio of the old ones would last for hours, however little they weigh.
	return (allLost - worst) / max(allSent, packetOverhead)
}
