// Package txs holds the protocol cores that spread transactions before they are ordered. Batcher decides when a batch
// of new transactions is sent, and Uplink decides whether the batch is sent directly or by GossipSub. Reconciler
// decides when peers compare their pools, which repairs losses. Throttle bounds how much this node's clients may submit.
//
// The package is for the driver in package dissemination, and for the simulator. docs/spec/transactions.md specifies the
// protocol.
//
// All ways of sending lose messages when queues overflow. In a small network all peers are in each other's mesh, and GossipSub,
// which gossips IHAVE only to peers outside the mesh, never repairs the loss. Reconciliation therefore compares pools with mesh
// neighbours, too.
//
// A peer has at most one request for each neighbour, and the neighbours take turns: see Reconciler.Request. If an answer was truncated,
// the next request continues there. So reconciliation adapts to the bandwidth of the links.
package txs

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// Config configures a Reconciler. The zero value of a field means its default.
type Config struct {
	// Self is this peer's ID. On a new connection the side with the smaller ID begins the exchange.
	Self wire.PeerID
	// Every is the mean interval between exchanges with random neighbours. Zero means 1.5 s, which is randomized
	// between 1 s and 2 s.
	Every time.Duration
	// Timeout is the time-out of an exchange or a request. Zero means 2 s (a guess: an inventory fills at
	// most one frame).
	Timeout time.Duration
	// Preferred reports whether a neighbour is preferred. Nil means that no neighbour is.
	Preferred func(wire.PeerID) bool
	// Unknown returns those of some salted hashes whose transactions the pool still lacks. Nil means all of them.
	Unknown func(salt block.SipKey, hashes []uint64) []uint64
}

// Effect is an action that the Reconciler leaves to the driver.
//
//sumtype:decl
type Effect interface{ effect() }

func (SendInventory) effect() {}
func (RequestTxs) effect()    {}

// RequestTxs makes the driver request transactions from a peer by their salted hashes.
type RequestTxs struct {
	From   wire.PeerID
	Salt   block.SipKey
	Hashes []uint64 // ascending
}

// SendInventory makes the driver send a peer the inventory of this pool. It has as many of the oldest transactions
// as fit into a message. A driver that sends none calls Skip.
type SendInventory struct {
	To    wire.PeerID
	Salt  block.SipKey
	Low   uint64 // zero, unless the driver calls InventorySent
	First bool   // the peer is a new neighbour, to which no transactions are in flight yet
}

// Stats counts what the Reconciler has done.
type Stats struct {
	Exchanges uint64 // inventories sent
	Timeouts  uint64 // inventories not answered in time
	Missing   uint64 // transactions that neighbours had and this pool lacked
}

// exchange is a comparison of this pool with a neighbour's pool, which this peer has begun.
type exchange struct {
	peer     wire.PeerID
	first    bool // the first exchange since the neighbour connected
	salt     block.SipKey
	low      uint64    // lowest hash of the range that the last inventory covered
	covered  uint64    // highest hash of that range
	deadline time.Time // for the reply; zero: the exchange waits for the end of the request to the neighbour
}

// request is a request for transactions that this pool lacks.
type request struct {
	from   wire.PeerID
	salt   block.SipKey
	hashes []uint64
	waited bool      // other answers may have brought the transactions since the neighbour offered them
	sentAt time.Time // zero: the request waits for its turn
	bytes  int       // size of the transactions received so far
	added  int       // number of received transactions that the pool took
}

// WantBytes is the maximum size of an answer to a request, unless the answer is a single larger transaction.
const WantBytes = 1 << 20

// minRate is the minimum rate, in bytes a second, of an answer that takes longer than the time-out. Package fresh requires the same
// rate of answers with a block's transactions.
const minRate = 16 << 10

// SettleAge is the minimum age of a transaction in an inventory: several times as long as a batch takes to reach all
// peers. Otherwise exchanges would fetch the transactions of a burst that are still on their way.
const SettleAge = 1500 * time.Millisecond

// Reconciler decides when this peer compares its pool with the pool of a neighbour. It is sans-IO: one goroutine owns
// the Reconciler and passes the current time to its methods.
type Reconciler struct {
	cfg       Config
	rng       *rand.Rand
	peers     []wire.PeerID // ascending
	exchanges []*exchange   // at most one for each peer, oldest first
	requests  []*request    // at most one for each peer, in the order of the offers
	nextAt    time.Time     // when the next periodic exchange begins
	turnAt    time.Time     // when the next waiting request is due; zero: none waits
	effects   []Effect
	stats     Stats
}

// NewReconciler returns a Reconciler.
func NewReconciler(cfg Config, seed uint64, now time.Time) *Reconciler {
	cfg.Every = cmp.Or(cfg.Every, 1500*time.Millisecond)
	cfg.Timeout = cmp.Or(cfg.Timeout, 2*time.Second)
	if cfg.Preferred == nil {
		cfg.Preferred = func(wire.PeerID) bool { return false }
	}
	r := &Reconciler{cfg: cfg, rng: rand.New(rand.NewPCG(seed, 0x747873))} // "txs", so that other cores with this seed draw other numbers
	r.schedule(now)
	return r
}

// Effects returns the effects since the last call, in order.
func (r *Reconciler) Effects() []Effect {
	out := r.effects
	r.effects = nil
	return out
}

// Stats returns the counts so far.
func (r *Reconciler) Stats() Stats { return r.stats }

// schedule draws the time until the next periodic exchange, between 2/3 and 4/3 of Config.Every.
func (r *Reconciler) schedule(now time.Time) {
	third := int64(r.cfg.Every / 3)
	r.nextAt = now.Add(time.Duration(2*third + r.rng.Int64N(2*third+1)))
}

// PeerUp adds a neighbour. The side with the smaller ID begins an exchange at once.
func (r *Reconciler) PeerUp(now time.Time, p wire.PeerID) {
	i, found := slices.BinarySearch(r.peers, p)
	if found {
		return
	}
	r.peers = slices.Insert(r.peers, i, p)
	if r.cfg.Self < p {
		r.startExchange(now, p, true)
	}
}

// PeerDown removes a neighbour.
func (r *Reconciler) PeerDown(p wire.PeerID) {
	r.peers = slices.DeleteFunc(r.peers, func(other wire.PeerID) bool { return other == p })
	r.endExchange(p)
	r.requests = slices.DeleteFunc(r.requests, func(q *request) bool { return q.from == p })
}

// CompareWith begins an exchange with a peer, if it is a neighbour and has none.
func (r *Reconciler) CompareWith(now time.Time, p wire.PeerID) {
	if _, found := slices.BinarySearch(r.peers, p); found && r.exchangeWith(p) == nil {
		r.startExchange(now, p, false)
	}
}

// startExchange begins an exchange with a neighbour. First is set for a new neighbour.
func (r *Reconciler) startExchange(now time.Time, p wire.PeerID, first bool) {
	x := &exchange{peer: p, first: first, covered: math.MaxUint64, salt: block.SipKey{K0: r.rng.Uint64(), K1: r.rng.Uint64()}}
	r.exchanges = append(r.exchanges, x)
	r.sendInventory(now, x, 0)
}

// sendInventory sends the inventory that begins at the hash low.
func (r *Reconciler) sendInventory(now time.Time, x *exchange, low uint64) {
	x.low, x.deadline = low, now.Add(r.cfg.Timeout)
	r.stats.Exchanges++
	r.effects = append(r.effects, SendInventory{To: x.peer, Salt: x.salt, Low: low, First: x.first})
}

func (r *Reconciler) endExchange(p wire.PeerID) {
	r.exchanges = slices.DeleteFunc(r.exchanges, func(x *exchange) bool { return x.peer == p })
}

// exchangeWith returns the exchange with a neighbour, or nil.
func (r *Reconciler) exchangeWith(p wire.PeerID) *exchange {
	if i := slices.IndexFunc(r.exchanges, func(x *exchange) bool { return x.peer == p }); i >= 0 {
		return r.exchanges[i]
	}
	return nil
}

// Skip ends an exchange whose inventory the driver does not send.
func (r *Reconciler) Skip(p wire.PeerID) { r.endExchange(p) }

// InventorySent records the highest hash that the last inventory covered. The next one begins above it.
//
// Deprecated: list the oldest transactions, and not a range of hashes.
func (r *Reconciler) InventorySent(p wire.PeerID, covered uint64) {
	if x := r.exchangeWith(p); x != nil {
		x.covered = covered
	}
}

// OnInventory handles a neighbour's inventory. If reply is set, the inventory answers one that this peer sent.
// Missing holds the hashes of the transactions that this pool lacks.
func (r *Reconciler) OnInventory(now time.Time, p wire.PeerID, salt block.SipKey, reply bool, missing []uint64) {
	if len(missing) > 0 {
		r.Request(now, p, salt, missing)
	}
	x := r.exchangeWith(p)
	if !reply || x == nil || x.salt != salt {
		return
	}
	r.stats.Missing += uint64(len(missing))
	if r.requestTo(p) != nil {
		x.deadline = time.Time{}
		return
	}
	r.continueExchange(now, x)
}

// continueExchange sends the next inventory, from the first hash that did not fit into the last one.
func (r *Reconciler) continueExchange(now time.Time, x *exchange) {
	if x.covered == math.MaxUint64 {
		r.endExchange(x.peer)
		return
	}
	r.sendInventory(now, x, x.covered+1)
}

// requestTo returns the request for a neighbour, or nil.
func (r *Reconciler) requestTo(p wire.PeerID) *request {
	if i := slices.IndexFunc(r.requests, func(q *request) bool { return q.from == p }); i >= 0 {
		return r.requests[i]
	}
	return nil
}

// Request requests transactions from a neighbour, unless it has a request already, and reports whether the request was sent at once.
//
// Neighbours often offer the same transactions, under different salts. So requests take turns, in the order of the offers: each waits
// until the earlier answers have ended, and then asks for what is still missing. But it waits only for half of the time-out for each
// answer that is under way, so that no neighbour can keep the turn. Preferred neighbours do not wait for others, nor others for them.
func (r *Reconciler) Request(now time.Time, p wire.PeerID, salt block.SipKey, hashes []uint64) bool {
	if q := r.requestTo(p); q != nil && (q.sentAt.IsZero() || r.timeoutOf(q).After(now)) { // sendRequests ends any other
		return false
	}
	q := &request{from: p, salt: salt, hashes: hashes}
	r.requests = append(r.requests, q)
	r.sendRequests(now)
	return !q.sentAt.IsZero()
}

// turnOf returns when a waiting request is due.
func (r *Reconciler) turnOf(q *request) (at time.Time) {
	var pause time.Duration
	for _, other := range r.requests {
		if !other.sentAt.IsZero() && r.cfg.Preferred(other.from) == r.cfg.Preferred(q.from) {
			at, pause = slices.MaxFunc([]time.Time{at, other.sentAt}, time.Time.Compare), pause+r.cfg.Timeout/2
		}
	}
	return at.Add(pause)
}

// sendRequests ends the requests that have timed out, and sends those whose turn it is.
func (r *Reconciler) sendRequests(now time.Time) {
	r.turnAt = time.Time{}
	for _, q := range slices.Clone(r.requests) {
		if !q.sentAt.IsZero() && !r.timeoutOf(q).After(now) {
			r.endRequest(now, q, false)
		}
	}
	for _, q := range slices.Clone(r.requests) {
		if !q.sentAt.IsZero() {
			continue
		}
		if at := r.turnOf(q); at.After(now) {
			q.waited, r.turnAt = true, deadline.Earliest(r.turnAt, at)
			continue
		}
		if q.waited && r.cfg.Unknown != nil {
			q.hashes = r.cfg.Unknown(q.salt, q.hashes)
		}
		if q.sentAt = now; len(q.hashes) > 0 {
			r.effects = append(r.effects, RequestTxs{From: q.from, Salt: q.salt, Hashes: q.hashes})
		} else {
			r.endRequest(now, q, false)
		}
	}
}

// timeoutOf returns when a request that has been sent times out.
func (r *Reconciler) timeoutOf(q *request) time.Time {
	return q.sentAt.Add(r.cfg.Timeout + time.Duration(q.bytes)*time.Second/minRate)
}

// endRequest removes a request, and continues the exchange that has waited for it.
func (r *Reconciler) endRequest(now time.Time, q *request, truncated bool) {
	r.requests = slices.DeleteFunc(r.requests, func(other *request) bool { return other == q })
	switch x := r.exchangeWith(q.from); {
	case x == nil && truncated:
		r.startExchange(now, q.from, false)
	case x == nil || !x.deadline.IsZero():
	case truncated:
		r.sendInventory(now, x, x.low) // the same range again
	default:
		r.continueExchange(now, x)
	}
}

// OnTxs handles a part of an answer. Bytes is the size of its transactions, and added is how many of them the pool
// took. A size of zero ends the answer. MaxTxBytes is the maximum size of a transaction. If a transaction of this size
// would not have fitted into the answer, the answer may have been truncated. Then the pools are compared again at once,
// unless the answer added nothing.
func (r *Reconciler) OnTxs(now time.Time, p wire.PeerID, bytes, added, maxTxBytes int) {
	switch q := r.requestTo(p); {
	case q == nil || q.sentAt.IsZero():
	case bytes > 0:
		q.bytes, q.added = q.bytes+bytes, q.added+added
	default:
		r.endRequest(now, q, q.added > 0 && q.bytes+maxTxBytes > WantBytes)
		r.sendRequests(now)
	}
}

// Deadline returns when Tick is due next.
func (r *Reconciler) Deadline() time.Time {
	at := deadline.Earliest(r.nextAt, r.turnAt)
	for _, x := range r.exchanges {
		at = deadline.Earliest(at, x.deadline)
	}
	return at
}

// Tick ends the exchanges and requests that have timed out, and begins those that are due.
func (r *Reconciler) Tick(now time.Time) {
	before := len(r.exchanges)
	r.exchanges = slices.DeleteFunc(r.exchanges, func(x *exchange) bool { return deadline.Due(x.deadline, now) })
	r.stats.Timeouts += uint64(before - len(r.exchanges))
	r.sendRequests(now)
	if r.nextAt.After(now) {
		return
	}
	r.schedule(now)
	// On average, every second exchange is with a preferred neighbour. So unknown peers that connected by themselves
	// get half of the exchanges at most, however many they are.
	candidates := r.peers
	preferred := slices.DeleteFunc(slices.Clone(r.peers), func(p wire.PeerID) bool { return !r.cfg.Preferred(p) })
	if len(preferred) > 0 && len(preferred) < len(r.peers) && r.rng.IntN(2) == 0 {
		candidates = preferred
	}
	idle := slices.DeleteFunc(slices.Clone(candidates), func(p wire.PeerID) bool { return r.exchangeWith(p) != nil })
	if len(idle) > 0 {
		r.startExchange(now, idle[r.rng.IntN(len(idle))], false)
	}
}
