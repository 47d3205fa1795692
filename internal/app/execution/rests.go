package execution

import "time"

// maxRest limits a client's rest, since an application that has stood still for hours may have done so through no fault of that client.
const maxRest = time.Minute

// rests keeps one client from locking the others out with calls that exceed their time. The others give up during such a call, so none
// of them waits when it ends, and the order of the queues cannot help them. The client therefore rests for as long as it has held the
// application, even if that leaves the application idle. No timer ends a rest: the loop passes the gate about once a second.
//
// The gate's mutex guards it.
type rests struct {
	holds map[string]hold      // by client, since the last Info
	ends  map[string]time.Time // by client
}

// hold describes a client's calls that run, or have reached their time limit.
type hold struct {
	running    int
	overdue    time.Duration // of the longest call that has reached the limit; 0: none
	hasKeptOut bool          // another client has stopped waiting
}

func newRests() rests { return rests{holds: map[string]hold{}, ends: map[string]time.Time{}} }

func (r *rests) isResting(client string, now time.Time) bool { return now.Before(r.ends[client]) }

func (r *rests) began(client string) {
	h := r.holds[client]
	h.running++
	r.set(client, h)
}

func (r *rests) ended(client string, took time.Duration, isRecheck bool) {
	h := r.holds[client]
	if h.running--; took >= readTimeout && !isRecheck {
		h.overdue = max(h.overdue, took)
	}
	r.set(client, h)
}

func (r *rests) set(client string, h hold) {
	if r.holds[client] = h; h.running == 0 && h.overdue == 0 {
		delete(r.holds, client)
	}
}

// gaveUp records that a client has stopped waiting.
func (r *rests) gaveUp(client string) {
	for other, h := range r.holds {
		if other != client && client != idleClient {
			h.hasKeptOut = true
			r.holds[other] = h
		}
	}
}

// settle begins the rests after an Info, during which no call runs. Its duration counts, since it has waited for the calls that were given up.
func (r *rests) settle(now time.Time, info time.Duration) {
	for client := range r.ends {
		if !r.isResting(client, now) {
			delete(r.ends, client)
		}
	}
	for client, h := range r.holds {
		if held := h.overdue + info; h.hasKeptOut && held > readTimeout+returnTime {
			r.ends[client] = now.Add(min(held, maxRest))
		}
	}
	clear(r.holds)
}
