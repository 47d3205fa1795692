package dissemination

import (
	"maps"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// The costs of messages in the rate limit of a lane. A cost is about twenty times the processor time for the message,
// so that a neighbour uses at most a twentieth of a processor core per lane. A lane that exceeds the limit is
// delayed, and the neighbour is not charged, since an honest neighbour may just be faster than this node. Answers to
// requests cost nothing.
const (
	announceCost      = time.Millisecond       // verifies a signature, or looks up the block
	tipCost           = time.Millisecond       // a few map lookups in the loop, or in this node's orderer
	fetchCost         = time.Millisecond       // looks up the block, and sends an answer
	pullCost          = 20 * time.Millisecond  // the answer announces many blocks
	missingShardsCost = 20 * time.Millisecond  // scans all leaves of a block, and sends an answer of a few KiB
	uselessShardsCost = 100 * time.Microsecond // for shards of an unknown block, or without a new leaf: a few lookups
	evidenceCost      = 100 * time.Millisecond // verifies two signatures, or the signatures of a whole block
	staleGossipCost   = time.Millisecond       // for gossip that contains nothing new: looks up its transactions
	signatureCost     = 400 * time.Microsecond // verifies the signature of a transaction that the pool then does not take
	prefillCost       = signatureCost / 4      // the same for a prefilled one; less, since honest neighbours repeat announcements
	manifestCost      = 200 * time.Microsecond // searches the early slices; allows an origin more than a gigabit a second
	sliceCost         = 20 * time.Microsecond  // a few lookups
	bytesPerSec       = 32 << 20               // number of bytes whose decoding costs one second

	// leafCost is for each leaf in the answer to a GetShards; a leaf has at least 1 KiB. Leaves that this peer lacks
	// cost nothing: a faulty orderer can make honest neighbours request them again and again.
	leafCost = 1 << 10 * time.Second / bytesPerSec

	// laneBurst is the burst tolerance of a lane. After a pause, the queued blocks of two seconds may arrive
	// together.
	laneBurst = 2 * time.Second
	// noBurst is the burst tolerance for requests that must be at least an interval apart.
	noBurst time.Duration = 0
)

// The rates of gossip, as the minimum mean interval between two messages. A member can make all messages that an honest
// peer relays stale for the receivers, by sending them the transactions first. So a peer relays fewer messages than its
// neighbours tolerate. Reconciliation spreads the transactions of the others.
const (
	// ignoredGossipInterval is for messages of a neighbour whose gossip is being ignored. A neighbour that sends more
	// is penalized.
	ignoredGossipInterval = 200 * time.Microsecond
	ignoredGossipBurst    = 20_000 * ignoredGossipInterval
	// relayInterval is for all messages that this peer relays, and senderRelayInterval for those from one neighbour.
	relayInterval       = 250 * time.Microsecond
	senderRelayInterval = 2 * relayInterval
)

// The minimum interval between two answers to one peer, for small requests that are expensive or have large answers.
const (
	// poolInterval is for pool reconciliation. An answer has up to 64 KiB of hashes or a megabyte of transactions,
	// and is costly to compute if the pool is full. The interval prolongs the comparison of two full
	// pools by a second.
	poolInterval = 50 * time.Millisecond
	// diskReadInterval is for transactions of an old block. The whole block is read from the disk.
	// A peer that needs many old blocks is far behind, and uses catch-up instead.
	diskReadInterval = 50 * time.Millisecond
	// rangeInterval is for ranges of blocks. The interval allows a neighbour 40 MiB or 5,120 small blocks per second,
	// and a peer that catches up asks eight neighbours. With a much shorter interval, a few neighbours that request
	// ranges as fast as possible could occupy all processors.
	rangeInterval = 50 * time.Millisecond
)

// laneCost returns the cost of a message in the rate limit of its lane.
func laneCost(m message.Message, bytes int) time.Duration {
	var d time.Duration
	switch m := m.(type) {
	case *message.Announce:
		d = announceCost
	case *message.Fetch, *message.GetShards: // onGetShards adds leafCost
		d = fetchCost
	case *message.Pull:
		d = pullCost
		if m.Upto <= m.Tip { // only asks for the height
			d = tipCost
		}
	case *message.Seal:
		d = announceCost + time.Duration(m.Signatures)*signatureCost
	case *message.Evidence:
		d = evidenceCost
	case *message.Tip, *message.Ordering, *message.Observe, *message.Arrivals, *message.BlockComplete,
		*message.ShardsAck, *message.Stripes, *message.Graft, *message.AvailableShards, *message.Routes,
		*message.Relaying:
		d = tipCost
	case *message.Manifest:
		d = manifestCost
	case *message.GetSlices:
		d = fetchCost + time.Duration(len(m.Numbers))*sliceCost
	case *message.Slice:
		return sliceCost // the link limits their bytes, as it does those of Txs
	case *message.MissingShards:
		d = missingShardsCost
	case *message.FetchReply, *message.Chunk, *message.Shards, *message.Txs, // credits limit answers
		*message.GetRange, *message.Inventory, *message.Want: // their handlers apply separate limits
		return 0
	}
	return d + time.Duration(bytes)*time.Second/bytesPerSec
}

// rateLimit delays or ignores messages per peer, by the generic cell rate algorithm (ITU-T I.371).
//
// Unlike with a rate.Limiter, a message waits only for the cost of earlier ones, and may cost more than the burst.
// So a cost can be added after the work is done, and the burst can be zero.
type rateLimit struct {
	perPeer[time.Time]               // the algorithm's theoretical arrival time
	burst              time.Duration // burst tolerance
	done               <-chan struct{}
}

func newRateLimit(burst time.Duration, done <-chan struct{}) *rateLimit {
	return &rateLimit{burst: burst, done: done}
}

// wait adds the cost of a message, and returns when the message may be handled, or when done is closed.
func (t *rateLimit) wait(from wire.PeerID, cost time.Duration) {
	if delay := t.spend(from, cost) - t.burst; delay > 0 {
		select {
		case <-time.After(delay):
		case <-t.done:
		}
	}
}

// spend adds the cost of a message without waiting. It returns the time that the rate limit still needs for the peer's
// earlier messages.
func (t *rateLimit) spend(from wire.PeerID, cost time.Duration) (delay time.Duration) {
	now := time.Now()
	t.update(from, func(paidUntil *time.Time) {
		delay = max(paidUntil.Sub(now), 0)
		*paidUntil = now.Add(delay + cost)
	})
	return delay
}

// forgetPaid frees the memory of the peers that owe nothing. A debt outlasts its connection, or a new one would reset
// the limit.
func (t *rateLimit) forgetPaid() {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byPeer, func(_ wire.PeerID, paidUntil time.Time) bool { return time.Until(paidUntil) <= 0 })
}

// exceeded reports whether the peer has exceeded the rate limit.
func (t *rateLimit) exceeded(from wire.PeerID) bool { return time.Until(t.get(from)) > t.burst }
