package execution

import "time"

// maxRest limits a client's rest, since an application that has stood still for hours may have done so through no fault of that client.
const maxRest = time.Minute

// rests keeps one client from locking the others out by stalls. In a stall, readers keep the loop from the application for so long that the
// peer turns all clients away. Nobody waits when it ends, so the order of the queues cannot help. Each client therefore rests for as long
// as its calls have contributed, even if that leaves the application idle, and no stall counts towards a rest. So neither the number and
// kind of the calls matters, nor when the others come. No timer ends a rest: the loop passes the gate about once a second.
//
// A slow application turns all submissions away too, and stays slow if its blocks need more than their half of the time. Meanwhile a
// client rests after each call for as long as all such calls of its own have taken, until the application has caught up. So the share of
// costly calls falls until the blocks have enough, whatever they need, and cheap calls continue.
//
// The gate's mutex guards it.
type rests struct {
	holds  map[string]hold          // by client
	since  time.Time                // the beginning of the first call that has held the loop up; zero: none has
	waited time.Duration            // by the loop, for the gate
	ends   map[string]time.Time     // by client
	owed   map[string]time.Duration // by client: for how long it has held up a slow application, since that was last at the tip

	first    *string // the first client
	isShared bool    // there has been another
}

// hold has, by kind, a client's longest call that has held the loop up. Calls of one kind that do so overlap, or are within checkGrace.
type hold [2]time.Duration

func newRests() rests {
	return rests{holds: map[string]hold{}, ends: map[string]time.Time{}, owed: map[string]time.Duration{}}
}

func (r *rests) isResting(client string, now time.Time) bool { return now.Before(r.ends[client]) }

// meet records that a client wants a turn.
func (r *rests) meet(client string) {
	if r.first == nil {
		r.first = &client
	}
	r.isShared = r.isShared || client != *r.first
}

// heldUp records the end of a call that the loop has waited for, or will wait for in Info.
func (r *rests) heldUp(t *turn, now time.Time) {
	if r.since.IsZero() || t.since.Before(r.since) {
		r.since = t.since
	}
	if !t.isRecheck {
		h := r.holds[t.key.client]
		h[t.key.kind] = max(h[t.key.kind], now.Sub(t.since))
		r.holds[t.key.client] = h
	}
}

// settle begins the rests, when the loop has the application to itself. The duration of Info counts, since that has waited for the
// calls that were given up.
func (r *rests) settle(now time.Time, info time.Duration, isSlow bool) {
	stall := now.Sub(r.since)
	isStall := r.isShared && !r.since.IsZero() && (r.waited > maxDelay || stall > readTimeout+returnTime)
	for client, end := range r.ends {
		if isStall && end.After(r.since) {
			r.ends[client] = end.Add(stall)
		} else if !end.After(now) {
			delete(r.ends, client)
		}
	}
	for client, h := range r.holds {
		held := h[checks] + h[queries]
		if max(h[checks], h[queries]) >= readTimeout {
			held += info
		}
		if isStall {
			r.ends[client] = later(r.ends[client], now.Add(min(held, stall, maxRest)))
		}
		if isSlow && r.isShared {
			r.owed[client] += min(held, stall)
			r.ends[client] = later(r.ends[client], now.Add(min(r.owed[client], maxRest)))
		}
	}
	clear(r.holds)
	r.since, r.waited = time.Time{}, 0
}
