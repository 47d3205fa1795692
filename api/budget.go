package api

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/semaphore"

	"grapevine/block"
	"grapevine/internal/machine/memory"
)

// limiter limits how many units of a resource, such as bytes of memory, all requests together can
// acquire. The requests from one address can acquire at most half of the units. Loopback can acquire
// all units, since many users and all clients of a proxy share this address.
type limiter struct {
	total *semaphore.Weighted
	size  int64 // total number of units
	usual int64 // the size without a memory limit

	mu      sync.Mutex
	sources map[netip.Addr]*sourceLimiter // guarded by mu; only addresses with leases
}

// sourceLimiter limits the requests from one address.
type sourceLimiter struct {
	*semaphore.Weighted
	size   int64 // maximum number of units for this address
	usual  int64 // the same without a memory limit
	leases int   // guarded by the limiter's mu
}

// maxLease returns the most units that one request takes. Requests do not shrink with a memory limit, so one of them could then take all
// units of its address. It leaves some to others, but too few for a second request of its size.
func (s *sourceLimiter) maxLease() int64 {
	if s.size == s.usual {
		return s.size
	}
	return s.size * 7 / 10
}

func newLimiter(size int64) *limiter {
	return &limiter{total: semaphore.NewWeighted(size), size: size, usual: size, sources: map[netip.Addr]*sourceLimiter{}}
}

// newMemoryLimiter returns a limiter whose size follows from the memory limit, but is not below least.
func (c Config) newMemoryLimiter(usual, least int) *limiter {
	l := newLimiter(int64(max(least, memory.Limit(c.MemoryLimit).Scale(usual))))
	l.usual = int64(usual)
	return l
}

// open returns an empty lease for a request from an address. The caller must release the lease.
func (l *limiter) open(from netip.Addr) *lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.sources[from]
	if s == nil {
		s = &sourceLimiter{size: l.size, usual: l.usual}
		if !from.IsLoopback() {
			s.size /= 2
			s.usual /= 2
		}
		s.Weighted = semaphore.NewWeighted(s.size)
		l.sources[from] = s
	}
	s.leases++
	return &lease{limiter: l, source: s, address: from}
}

// lease has the units that one request has acquired from a limiter. It is not safe for concurrent use.
type lease struct {
	limiter  *limiter
	source   *sourceLimiter
	address  netip.Addr
	acquired int64
	excess   int64 // what tryAcquire has granted beyond maxLease
}

// tryAcquire acquires n units if they are available now. Otherwise it returns false. A memory limit makes no request
// impossible: one that needs more than maxLease takes that.
func (l *lease) tryAcquire(n int64) bool {
	if l.acquired+l.excess+n > l.source.usual {
		return false
	}

	units := min(n, l.source.maxLease()-l.acquired)
	if units > 0 && !l.source.TryAcquire(units) {
		return false
	}
	if units > 0 && !l.limiter.total.TryAcquire(units) {
		l.source.Release(units)
		return false
	}

	l.acquired += units
	l.excess += n - units
	return true
}

// acquire waits until n units are available, and acquires them. If ctx is done before that, it returns the
// error of ctx. The lease must be empty, since two leases that wait for each other would deadlock. If n is
// greater than maxLease, acquire acquires that.
func (l *lease) acquire(ctx context.Context, n int64) error {
	n = min(n, l.source.maxLease())
	if err := l.source.Acquire(ctx, n); err != nil {
		return err
	}
	if err := l.limiter.total.Acquire(ctx, n); err != nil {
		l.source.Release(n)
		return err
	}
	l.acquired += n
	return nil
}

// shrinkTo releases all units but n.
func (l *lease) shrinkTo(n int64) {
	if unneeded := l.acquired - n; unneeded > 0 {
		l.acquired, l.excess = n, 0
		l.source.Release(unneeded)
		l.limiter.total.Release(unneeded)
	}
}

// release releases all units, and ends the lease.
func (l *lease) release() {
	l.shrinkTo(0)
	l.limiter.mu.Lock()
	defer l.limiter.mu.Unlock()
	l.source.leases--
	if l.source.leases == 0 {
		delete(l.limiter.sources, l.address)
	}
}

// sourceOf returns the address for which the limiters count a connection. For IPv6 it is the /64 network,
// since usually all addresses of such a network have the same owner. A connection without an IP address,
// for example in memory, counts as loopback.
func sourceOf(remote string) netip.Addr {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return netip.IPv6Loopback()
	}
	addr, err := netip.ParseAddr(host)
	if err != nil || addr.Unmap().IsLoopback() {
		return netip.IPv6Loopback()
	}
	addr = addr.Unmap().WithZone("")
	if addr.Is6() {
		network, _ := addr.Prefix(64) // the only possible error is an invalid length
		return network.Addr()
	}
	return addr
}

// The memory limits. An answer is encoded completely before it is sent. So a request holds the memory for
// its answer from before the data is read until the client's system has received the answer.
const (
	// maxRequestMemory limits the memory for the bodies of all requests, and for the verdicts on
	// their transactions. It suffices for about 24 requests of maximum size. Clients without the scope
	// submit have a limit of this size of their own, so that they cannot keep submissions out.
	maxRequestMemory = 128 << 20
	// maxLargeAnswers limits the memory for large answers to requests and in streams. It suffices
	// to encode two answers at once, or to send eight, if each has a block of the default maximum
	// size with all details.
	maxLargeAnswers = 128 << 20
	// leastLargeAnswers is what a memory limit leaves of maxLargeAnswers, since blocks do not shrink. It
	// suffices for one address to encode a full block with its payloads while it is sent another.
	leastLargeAnswers = 64 << 20
	// maxSmallAnswers limits the memory for answers of up to maxSmallAnswer bytes. They have a
	// limit of their own, so that clients that read large answers slowly do not block them. It
	// suffices for 4,096 answers of minimum size, or 256 answers of maxSmallAnswer bytes.
	maxSmallAnswers = 64 << 20
	maxSmallAnswer  = 256 << 10
	// minAnswerCost is the minimum memory for a request: for buffers, stacks, and an answer of a
	// few kilobytes.
	minAnswerCost = 16 << 10
	// answerTimeout is the maximum time that a request waits for the memory for its answer (a
	// guess). Encoding a large answer takes a tenth of a second. So a much longer wait means that
	// other clients do not read their answers.
	answerTimeout = 5 * time.Second
)

// requestBudget has a request's leases from the server's memory limiters.
type requestBudget struct {
	body    *lease        // for the request's body
	minimum *lease        // minAnswerCost bytes
	large   *lease        // for a large answer
	small   *lease        // for a small answer
	stall   time.Duration // Config.Stall
	// inParts means that the answer is written in parts, so its data is needed until the last one.
	inParts bool
	// turnRest is what the request may read before its next turn: see yieldToSubmissions.
	turnRest int
}

type requestBudgetKey struct{}

func budgetOf(ctx context.Context) *requestBudget {
	return ctx.Value(requestBudgetKey{}).(*requestBudget)
}

// acquire releases the memory for the last answer, and waits for n bytes for the next answer. These must
// include everything that is allocated to encode the answer.
func (b *requestBudget) acquire(ctx context.Context, n int) error {
	b.shrinkTo(0)
	l := b.small
	if n > maxSmallAnswer {
		l = b.large
	}
	return l.acquire(ctx, int64(n))
}

// acquireSoon is like acquire, but waits for at most answerTimeout.
func (b *requestBudget) acquireSoon(ctx context.Context, n int) error {
	limited, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	err := b.acquire(limited, n)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return b.busyError("answers, which clients have not read yet")
	}
	return nil
}

// shrinkTo releases all but n bytes of the memory for an answer.
func (b *requestBudget) shrinkTo(n int) {
	b.small.shrinkTo(int64(n))
	b.large.shrinkTo(int64(n))
}

// encoded releases all but n bytes of the memory for an answer whose data is no longer needed, unless more parts follow.
func (b *requestBudget) encoded(n int) {
	if !b.inParts {
		b.shrinkTo(n)
	}
}

// release releases everything.
func (b *requestBudget) release() {
	for _, l := range []*lease{b.body, b.minimum, b.large, b.small} {
		l.release()
	}
}

// busyError returns the error for a request that is refused because too many others are in progress. After
// the time to retry, clients that do not read or send anything have been disconnected.
func (b *requestBudget) busyError(what string) error {
	return b.retryError(fmt.Errorf("the node is busy with other %s: try again in %s s", what, b.retryAfter()))
}

// retryError returns the error for a request that may succeed later. The error includes a time to retry.
func (b *requestBudget) retryError(why error) error {
	err := connect.NewError(connect.CodeUnavailable, why)
	err.Meta().Set("Retry-After", b.retryAfter())
	return err
}

// retryAfter returns the time to retry, in whole seconds.
func (b *requestBudget) retryAfter() string { return strconv.Itoa(int(math.Ceil(b.stall.Seconds()))) }

// The number of bytes that are allocated to encode a part of an answer. A test measures them. Most of this
// memory is garbage when the answer is sent, but it counts until the garbage collector frees it.
const (
	readTxCost = 344     // for a transaction in a block from disk, besides its encoding
	idCost     = 200     // for an ID in hexadecimal, as a string and in JSON
	txCost     = 1300    // for a transaction with its fields in hexadecimal, as strings and in JSON
	memberCost = 4 << 10 // for a member, whose record and tags have at most 1 KiB each
	peerIDCost = 450     // for a peer ID as a string and in JSON
	// changeByteCost is for each byte of a transaction that changes the rules, whose steps are texts in the answer.
	changeByteCost = 50
	// verdictCost is for a decoded transaction of a request, and the verdict on the transaction.
	verdictCost = 1 << 10
)

// blockCost returns the maximum memory for an answer with a block.
func blockCost(h *block.Header, d detail) int {
	n, body := int(h.TxCount), int(h.BodySize)
	cost := minAnswerCost
	if d.txs != TxsNone || d.raw {
		cost += body + n*readTxCost
	}
	switch d.txs {
	case TxsIDs:
		cost += n * idCost
	case TxsFull:
		cost += n*txCost + body*9/2 // the payloads in base64, in two buffers
	}
	if d.raw {
		cost += body * 11 / 2 // the block in base64, in two buffers, and in the buffer for JSON
	}
	return cost
}
