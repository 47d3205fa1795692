package events

import (
	"time"

	"grapevine/internal/p2p/link"
)

// sharedQueue is the one drop-tail queue of all flows at an access link.
type sharedQueue struct {
	link.Queue
	limit time.Duration // longest wait of a packet
}

// newSharedQueue returns nil if the limit is zero.
func newSharedQueue(limit time.Duration) *sharedQueue {
	if limit == 0 {
		return nil
	}
	return &sharedQueue{limit: limit}
}

// enqueueShared transmits a segment after all that wait, without those of its packets that find the queue full.
func (a *accessLink) enqueueShared(w *world, p *segment) {
	f := p.flow
	if f.dead {
		return
	}

	var crossed time.Duration
	for left := p.bytes - p.lost; left > 0; left -= packet {
		at, fits := a.shared.Add(time.Duration(w.now), int(onWire(min(left, packet))), a.rate, a.shared.limit)
		if !fits {
			p.lost += left
			break
		}
		crossed = at
	}
	if p.lost < p.bytes {
		a.crossAt(w, p, instant(crossed))
		return
	}

	// The sender detects the loss by the acknowledgement of a later packet, which has to pass the full queue.
	p.stage = lossUndetected
	p.at = w.now + int64(a.shared.limit) + f.latency + f.reorderingWait()
	if a.up {
		p.at += f.latency
	}
	w.schedule(f.from, p.at, p)
}
