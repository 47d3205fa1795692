package txroute

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/dissemination/txorder"
	"grapevine/p2p/wire"
)

const (
	// maxFlightAge is how long a routed transaction that no block brings is tracked. After that it only holds its window.
	maxFlightAge = 2 * maxTimeout
	// expiryStep is the interval at which such transactions are forgotten.
	expiryStep = time.Second
	// fairBytes is the window of each neighbour of a relay next to the leader: what it forwards of its uncommitted transactions beyond
	// that is marked as excess. The window halves with each further hop, so that a flood that fills it leaves room at the next relay.
	// A transaction counts as minCost to maxCost, since pools give a small one the same turn as a large one. It never counts as more than
	// the window, so that no size makes it excess.
	fairBytes = 64 << 10
	minCost   = 1 << 10
	maxCost   = fairBytes / 4
	// maxRelayedBytes bounds the excess that a peer tracks, and so forwards. Each neighbour may have as much as is still free, as in the pool. So
	// a single one has half, which is what a link of 50 Mbit/s carries in more than a second.
	maxRelayedBytes = 16 << 20
)

// flight is a copy of a routed transaction that no block has brought yet.
type flight struct {
	txorder.Key
	at   time.Time  // when it left its origin, which is this peer, or arrived here
	to   ordererSet // the orderers towards which it has been sent or queued
	via  *neighbour // the next hop towards the leader; nil: none
	from account    // who pays for size and cost; zero: this peer is the origin
	size int
	cost int // what it takes of that neighbour's window; zero: it is excess

	place     int    // its index in flights.byID
	expiry    uint64 // the transaction's, if it is in a window
	isRetried bool   // it has been forwarded as a retry
	// list is where it waits for its block. Nil means that it has ended, is overdue, or its way has failed: its latency says nothing about routing.
	list *waitList
}

func (f *flight) isOwn() bool { return f.from.peer == "" }

func (f *flight) isExcess() bool { return f.cost == 0 }

// waitList has flights that wait for their block, and their time-out. Those of this peer's clients and those of other peers are kept
// apart: a neighbour can choose when its transactions are committed, and must not decide when this peer's own are retried.
type waitList struct {
	flights []*flight // the first one is waiting, after oldest has been called
	timeout timeout
}

// deadline returns when the oldest flight is overdue; zero means never.
func (w *waitList) deadline() time.Time {
	if f := w.oldest(); f != nil {
		return w.timeout.deadline(f.at)
	}
	return time.Time{}
}

// oldest returns the flight that has waited for the longest time, or nil.
func (w *waitList) oldest() *flight {
	for len(w.flights) > 0 && w.flights[0].list == nil {
		w.flights[0], w.flights = nil, w.flights[1:]
	}
	if len(w.flights) == 0 {
		return nil
	}
	return w.flights[0]
}

// flights tracks routed transactions. Its lists are in order of time, and may contain flights that have ended.
type flights struct {
	byKey        map[txorder.Key]*flight // a copy with a false predecessor must not close the way for another
	byID         map[block.ID][]*flight
	own, relayed waitList
	retired      []*flight
	relayedBytes int
	used         map[account]usage // by peer ID, so that a new connection opens no new window
}

// account names one of a peer's two windows. Retries have their own, since later transactions that were lost may fill the other. An
// origin's retries cannot block each other so: those in the window are its oldest transactions, and are part of each further retry.
type account struct {
	peer    wire.PeerID
	isRetry bool
}

// usage is what a peer's flights take of maxRelayedBytes, and of its window (see fairBytes).
type usage struct{ size, cost int }

// charge adds to the usage of a peer.
func (s *flights) charge(id account, size, cost int) {
	s.relayedBytes += size
	s.used[id] = usage{s.used[id].size + size, s.used[id].cost + cost}
	if s.used[id] == (usage{}) {
		delete(s.used, id)
	}
}

func (s *flights) lists() [2]*waitList { return [2]*waitList{&s.own, &s.relayed} }

// add tracks a copy that waits for its block, in place of an earlier flight.
func (s *flights) add(f *flight) {
	if old := s.byKey[f.Key]; old != nil {
		s.end(old)
	}

	f.list = &s.relayed
	if f.isOwn() {
		f.list = &s.own
	}
	f.list.flights = append(f.list.flights, f)
	s.track(f)
}

func (s *flights) track(f *flight) {
	s.byKey[f.Key] = f
	f.place = len(s.byID[f.ID])
	s.byID[f.ID] = append(s.byID[f.ID], f)
	s.charge(f.from, f.size, f.cost)
}

// end stops tracking a flight that has been committed, forgotten or replaced.
func (s *flights) end(f *flight) {
	f.list = nil
	delete(s.byKey, f.Key)
	s.charge(f.from, -f.size, -f.cost)

	// The last copy takes its place. A search would let a neighbour with many false predecessors cause quadratic work.
	copies := s.byID[f.ID]
	last := len(copies) - 1
	copies[last].place = f.place
	copies[f.place] = copies[last]

	s.byID[f.ID] = slices.Delete(copies, last, last+1)
	if last == 0 {
		delete(s.byID, f.ID)
	}
}

// retire ends the wait for a flight's block. The flight is tracked until it expires.
func (s *flights) retire(f *flight) {
	f.list = nil
	s.retired = append(s.retired, f)
}

// retireIf retires the waiting flights whose way is known to have failed.
func (s *flights) retireIf(hasFailed func(*flight) bool) {
	for _, f := range slices.Concat(s.own.flights, s.relayed.flights) {
		if f.list != nil && hasFailed(f) {
			s.retire(f)
		}
	}
}

// expiry returns when expire is due; zero means never.
func (s *flights) expiry() time.Time {
	if len(s.retired) == 0 {
		return time.Time{}
	}
	return s.retired[0].at.Add(maxFlightAge + expiryStep)
}

// expire forgets the flights that are older than maxFlightAge. But a transaction holds its window until it is committed or expires, since it
// may be in the orderers' pools, at this peer's expense. It may as well be lost, so it can be forwarded again.
func (s *flights) expire(now time.Time, height uint64) {
	for len(s.retired) > 0 {
		f := s.retired[0]
		isTracked := s.byKey[f.Key] == f
		if isTracked && now.Sub(f.at) < maxFlightAge {
			return
		}

		s.retired[0] = nil
		s.retired = s.retired[1:]
		if !isTracked {
			continue
		}

		s.end(f)
		if !f.isExcess() && f.expiry > height {
			place := &flight{Key: f.Key, at: now, from: f.from, cost: f.cost, expiry: f.expiry}
			s.track(place)
			s.retire(place)
		}
	}
}
