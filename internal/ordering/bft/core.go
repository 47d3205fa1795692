package bft

import (
	"slices"
	"time"

	"grapevine/block"
)

// Config configures a Core.
type Config struct {
	Self block.PublicKey
	// Sign and Verify make and check the signature of a vote: see Vote.Signed.
	Sign   func(*Vote) block.Signature
	Verify func(by block.PublicKey, v *Vote, s block.Signature) bool
	// Timeout is the least time for which a busy orderer waits for a decision. It should exceed the time for which a
	// leader collects transactions, plus the transfer of a block, three delays and two syncs. Otherwise the orderers
	// learn a longer one: see pace.go.
	Timeout time.Duration
}

const (
	// repeatInterval is the interval at which a busy orderer repeats its messages (a guess: several round trips).
	repeatInterval = 250 * time.Millisecond
	// MaxClockSkew is how far the time of a new block may be from an orderer's clock.
	MaxClockSkew = 30 * time.Second
)

// Core is one orderer.
type Core struct {
	cfg     Config
	effects []Effect

	set       Set
	self      int // index in the set; -1: the set does not name this orderer
	others    []block.PublicKey
	quorum    int
	parent    Parent
	height    uint64 // of the next block
	incumbent int    // the index of the parent's producer; 0 if the set does not name it

	state       State  // the rules change this one
	synced      State  // the last one on the disk, from which all signed messages follow
	writing     *State // nil: no write is running
	dirty       bool   // state differs from the last Persist in a way that matters
	outside     bool   // see Outside
	cannotCheck bool   // see SetCanCheck
	skewed      int    // see compareClock

	instance instance
	next     map[block.PublicKey]*[kinds]*Message // unverified messages for the height after the next block
	heard    map[block.PublicKey]uint64           // the last height at which each orderer has prepared the sealed block
	recent   [recentBlocks]block.Tip              // the last blocks of the ledger, by their heights modulo the length

	// These decide when a leader proposes, how much, and when it is replaced.
	term        term       // the present leader's run of blocks
	pace        pace       // how long blocks take, which sets the round's time-out
	window      window     // the limit on a block's size that keeps it within that time-out
	overlap     overlap    // a proposal for the height after the next block
	watched     Pending    // the transactions that the leader has to include in time
	backlog     backlog    // for how long blocks have left transactions waiting
	isCongested bool       // see SetCongested
	handed      []handOver // the last batch of watched transactions that was sent to each orderer, by its index

	loadedUntil time.Time // see noteLoad

	// The earliest times at which these actions may happen again.
	repeatAt, shareAt, answerAt, stepAsideAt time.Time

	owesAnswer bool // another orderer has repeated a message
}

// instance is one run of IBFT: what an orderer knows about the next height, apart from its State. It is not stored.
type instance struct {
	slots    [kinds][]slot              // the newest message of each kind and sender
	quorums  [kinds]*Certificate        // of the highest round
	decided  *Certificate               // a quorum of Commits; nil: none is known
	proposal *Message                   // this orderer's, in its current round; nil: none
	bodies   map[block.ID]*block.Header // the valid blocks that the driver holds
	sent     [kinds]Vote                // this orderer's last message of each kind
	accused  uint64                     // a bit for each orderer whose equivocation has been reported
	sealed   bool                       // the Seal has been emitted

	dueAt    time.Time   // when Set.Interval has passed; zero: there is none
	since    time.Time   // when the round timer starts; zero: the orderer is idle
	ledAt    []time.Time // when each orderer first led at this height; zero: never
	began    time.Time   // when the height got its first proposal; zero: it has none
	offered  time.Time   // when the current round got its proposal; zero: it has none
	prompted time.Time   // when the leader was handed a transaction for want of a proposal
}

// New returns an orderer whose ledger ends with parent. Stored is nil if it has no State.
func New(now time.Time, cfg Config, set Set, parent Parent, stored *State) *Core {
	// Rule waitForMarker: an orderer without a State may have forgotten votes, so it casts none until Admit.
	c := &Core{cfg: cfg, outside: stored == nil, heard: map[block.PublicKey]uint64{}}
	if stored != nil {
		c.state, c.synced = *stored, *stored
	}
	c.Appended(now, set, parent)
	return c
}

// Appended reports the ledger's last block after it has been synced, and the set for the next one. The ledger may have
// skipped blocks.
func (c *Core) Appended(now time.Time, set Set, parent Parent) {
	// Rule termSpansRules: a change of the rules ends a term only if it changes the orderers.
	hasSameOrderers := slices.Equal(c.set.Orderers, set.Orderers)
	// Rule termSpansBatches: a term outlasts several blocks that are appended at once, if one producer has made them.
	isSameTerm := hasSameOrderers && c.parent.Producer == parent.Producer && !parent.IsInterrupted

	// A new term counts from when its producer began to lead, if this orderer has followed that height.
	producer := set.index(parent.Producer)
	termSince := now
	if hasSameOrderers && producer >= 0 && c.height == parent.Height {
		termSince = earlier(c.instance.ledAt[producer], now)
	}

	// Learn from the finished instance before it is replaced.
	c.noteLoad(now, parent.ID)
	c.timeCommit(now, parent)
	c.backlog.appendedAt = now
	c.notePrepares(parent.Tip)
	began := c.instance.began

	if c.set.Start != set.Start {
		c.join(set, parent.Height)
	}
	c.parent = parent
	c.height = parent.Height + 1
	c.incumbent = max(producer, 0)
	c.instance = newInstance(now, set, parent)

	// Rule keepWishes: wishes last for the term, so that a leader cannot outrun them with quick blocks.
	if !isSameTerm {
		c.term = term{since: termSince, height: c.height, wishes: make([]uint32, len(set.Orderers))}
	}

	// A state of earlier rules has no votes in this set, even if it is of a longer branch.
	isStateObsolete := c.state.Height < c.height || c.state.Rules < set.Rules
	if isStateObsolete {
		c.resetState()
	} else if c.isCurrent(&c.state) && c.self >= 0 {
		// An earlier process has begun this height: resume its round and its decision.
		c.wish(c.state.Round, Followed)
		c.instance.decided = c.state.Decided
	}

	c.beginOverlapped(now, began)
	c.receiveKept(set.Orderers)
}

// newInstance returns the empty instance for the height above parent.
func newInstance(now time.Time, set Set, parent Parent) instance {
	in := instance{bodies: map[block.ID]*block.Header{}, ledAt: make([]time.Time, len(set.Orderers))}
	if set.Interval > 0 && parent.Height > 0 {
		in.dueAt = now.Add(set.Interval)
	}
	for k := range in.slots {
		in.slots[k] = make([]slot, len(set.Orderers))
	}
	return in
}

// join begins to follow a set after a height.
func (c *Core) join(set Set, height uint64) {
	// The wait after a hand-over outlasts other changes of the rules, as a term does.
	if !slices.Equal(c.set.Orderers, set.Orderers) {
		c.handed = make([]handOver, len(set.Orderers))
	}

	c.set = set
	c.self = set.index(c.cfg.Self)
	// Rule quorumSize: a quorum has ⌊(n+f)/2⌋+1 members. Two sets of 2f+1 need not share a correct one if n > 3f+1.
	c.quorum = block.Quorum(len(set.Orderers))
	c.others = slices.DeleteFunc(slices.Clone(set.Orderers), func(key block.PublicKey) bool { return key == c.cfg.Self })
	c.pace.failed = 0 // the indexes may have changed

	clear(c.heard)
	for _, key := range set.Orderers {
		c.heard[key] = height
	}
}

// takesPart reports whether the set names this orderer as one of several.
func (c *Core) takesPart() bool { return c.self >= 0 && len(c.others) > 0 }

// isBusy reports whether this orderer waits for a block.
func (c *Core) isBusy() bool {
	// It waits for a block that it has prepared until it gives up on the round. Otherwise a leader could hold back its
	// own Prepare, and have the block decided long after its time.
	hasPrepared := c.isCurrent(&c.state) && !c.state.Voted.IsZero() && c.term.wishes[c.self] <= c.state.Round
	awaitsSeal := c.instance.decided != nil
	return !c.state.Frozen && (c.hasPending() || hasPrepared || awaitsSeal)
}

// Step applies all rules.
func (c *Core) Step(now time.Time) {
	if c.takesPart() {
		c.watchBacklog(now)
		c.advance(now)
		c.repeat(now)
		c.share(now)
		c.dropBodies()
	}
	c.persist()
}

// advance applies the rules until nothing changes, since this orderer's own messages may complete a quorum.
func (c *Core) advance(now time.Time) {
	for {
		c.setTimer(now)
		c.synchronize(now)
		c.stepAside(now)

		leader := c.leader(c.Round())
		if c.instance.ledAt[leader].IsZero() {
			c.instance.ledAt[leader] = now
		}
		c.timeRound(now)

		if c.mayVote() {
			c.proposeAgain()
			c.vote(now)
		}
		c.setTimer(now) // a wish or a vote may have changed whether this orderer is busy

		hasSent := c.sendNew()
		if !hasSent {
			break
		}
	}
	c.trySeal()
}

// setTimer starts or stops the round timer. Rule idleHasNoTimers: timers run only while this orderer is busy.
func (c *Core) setTimer(now time.Time) {
	if !c.isBusy() {
		c.instance.since = time.Time{}
	} else if c.instance.since.IsZero() {
		c.instance.since = later(now, c.instance.dueAt)
		c.repeatAt = now.Add(repeatInterval)
		c.pace.expire(now)
	}
}

// Deadline returns when Step is due, even if nothing happens. Zero means never.
func (c *Core) Deadline() time.Time {
	if c.instance.since.IsZero() {
		return time.Time{}
	}

	at, _ := c.complaint()
	for i := range c.set.Orderers {
		at = earlier(at, c.handOverAt(i))
	}
	return earlier(at, c.repeatAt)
}
