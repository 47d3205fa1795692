package txroute

import (
	"time"

	"grapevine/block"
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

// flight is a routed transaction that no block has brought yet.
type flight struct {
	id   block.ID
	at   time.Time  // when it left its origin, which is this peer, or arrived here
	to   ordererSet // the orderers towards which it has been sent or queued
	via  *neighbour // the next hop towards the leader; nil: none
	own  *block.Tx  // the transaction, if this peer has to gossip it when it is overdue
	from account    // who pays for size and cost; zero: this peer is the origin
	size int
	cost int // what it takes of that neighbour's window; zero: it is excess

	expiry    uint64 // the transaction's, if it is in a window
	isRetried bool   // it has been forwarded as a retry
	// list is where it waits for its block. Nil means that it has ended, is overdue, or its way has failed: its latency says nothing about routing.
	list *waitList
}

// waitList has flights that wait for their block, and their time-out. Those of this peer's clients and those of other peers are kept
// apart: a neighbour can choose when its transactions are committed, and must not decide when this peer's own are gossiped.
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
	byID         map[block.ID]*flight
	lastOf       map[block.PublicKey]*flight // by sender: the last waiting flight of this peer's clients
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
	if s.used[id] = (usage{s.used[id].size + size, s.used[id].cost + cost}); s.used[id] == (usage{}) {
		delete(s.used, id)
	}
}

func (s *flights) lists() [2]*waitList { return [2]*waitList{&s.own, &s.relayed} }

// add tracks a transaction, in place of an earlier flight.
func (s *flights) add(f *flight) {
	if old := s.byID[f.id]; old != nil {
		s.end(old)
	}
	if f.list = &s.relayed; f.own != nil {
		f.list, s.lastOf[f.own.Sender] = &s.own, f
	}
	s.byID[f.id], f.list.flights = f, append(f.list.flights, f)
	s.charge(f.from, f.size, f.cost)
}

// takeOwn removes and returns the transaction of a flight that stops waiting.
func (s *flights) takeOwn(f *flight) (own *block.Tx) {
	if own, f.own = f.own, nil; own != nil && s.lastOf[own.Sender] == f {
		delete(s.lastOf, own.Sender)
	}
	return own
}

// end stops tracking a flight that has been committed, forgotten or replaced.
func (s *flights) end(f *flight) {
	f.list = nil
	s.takeOwn(f)
	delete(s.byID, f.id)
	s.charge(f.from, -f.size, -f.cost)
}

// endOwn ends the waiting flights of this peer's clients, and returns their transactions in order.
func (s *flights) endOwn() (list []*block.Tx) {
	for f := s.own.oldest(); f != nil; f = s.own.oldest() {
		list = append(list, f.own)
		s.end(f)
	}
	return list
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
	for len(s.retired) > 0 && (s.byID[s.retired[0].id] != s.retired[0] || now.Sub(s.retired[0].at) >= maxFlightAge) {
		if f := s.retired[0]; s.byID[f.id] == f {
			if s.end(f); f.cost > 0 && f.expiry > height {
				held := &flight{id: f.id, at: now, from: f.from, cost: f.cost, expiry: f.expiry}
				s.byID[f.id], s.retired = held, append(s.retired, held)
				s.charge(f.from, 0, f.cost)
			}
		}
		s.retired[0], s.retired = nil, s.retired[1:]
	}
}
