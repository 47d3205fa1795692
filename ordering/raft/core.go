package raft

import (
	"cmp"
	"math/rand/v2"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"grapevine/block"
)

// The defaults of Config, and other constants.
const (
	defaultElectionTimeout = time.Second
	defaultMaxUnsealed     = 1
	defaultKeepEntries     = 1000
	defaultMaxIdle         = 5 * time.Second

	// electionTicks is the number of ticks in an election time-out. The leader sends heartbeats every heartbeatTicks.
	electionTicks  = 10
	heartbeatTicks = 2
	// maxSignedAhead is how far above the sealed chain signatures are kept. It must be at least Config.MaxUnsealed.
	maxSignedAhead = 64
)

// Config configures a Core. Network, Self, Sign, Verify and SealedBlock are required.
type Config struct {
	Network block.ID // the genesis ID
	Self    block.PublicKey
	// Sign returns this orderer's signature of a block ID, and Verify checks another orderer's. The domain is
	// block.DomainSeal.
	Sign   func(block.ID) block.Signature
	Verify func(block.PublicKey, block.ID, block.Signature) bool
	// SealedBlock returns the ID of the ledger's block at a height, or the genesis ID at height 0. It returns zero if the ledger
	// does not have the block. It is called rarely.
	SealedBlock func(height uint64) block.ID
	// CanCheck reports whether the driver can check and store blocks. While it cannot, this orderer does not lead. Nil means that it can.
	CanCheck func() bool
	// Pending reports whether the pool has a transaction that the next block may include. It is called about twice in an election
	// time-out. If it is nil, this orderer never asks for another leader because of transactions that wait.
	Pending func() bool
	// MaxIdle is how long a leader may propose nothing while transactions wait. Zero means 5 s.
	MaxIdle time.Duration
	// Seed determines all random choices.
	Seed uint64
	// ElectionTimeout is the time without a leader after which an orderer may stand for election. It does so at a random
	// time before twice the time-out. Zero means 1 s.
	ElectionTimeout time.Duration
	// MaxUnsealed is the maximum number of blocks above the sealed chain. With more than one, the driver has to draft
	// blocks on unsealed ones. Zero means 1, and the maximum is 64.
	MaxUnsealed uint64
	// KeepEntries is the minimum number of entries with sealed blocks that are kept for orderers that are behind. Zero means
	// 1,000. An orderer further behind first needs the sealed blocks.
	KeepEntries int

	off rule // rules that a test has switched off
}

func (c Config) withDefaults() Config {
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, defaultElectionTimeout)
	c.MaxIdle = cmp.Or(c.MaxIdle, defaultMaxIdle)
	c.MaxUnsealed = min(cmp.Or(c.MaxUnsealed, defaultMaxUnsealed), maxSignedAhead)
	c.KeepEntries = cmp.Or(c.KeepEntries, defaultKeepEntries)
	return c
}

// Core is the protocol state of one orderer. It is not safe for concurrent use.
type Core struct {
	cfg     Config
	rng     *rand.Rand
	effects []Effect
	life    life
	halted  string                    // why this orderer takes no part in its set; "": it does, or is not in the set
	renewed map[block.PublicKey]int64 // when orderers last began a new life, in nanoseconds since 1970

	set      Set
	self     int             // index in the set; -1: not in the set, and silent
	sealed   block.Tip       // of the ledger
	producer block.PublicKey // of the last block that the ledger has appended
	heard    []time.Time     // by the index of the sender: when its last message arrived
	leaving  bool            // the orderer is about to stop
	freezing bool            // Freeze has been called
	frozen   bool            // the orderer signs nothing more in this set
	lock     Lock            // synced
	lost     bool            // the state is lost, so that the lock is only the ledger's tip
	// early contains the last message of each sender about another group: this orderer may still be in the set before.
	early  map[block.PublicKey]*Message
	votes  *signatures // above the sealed chain
	memory memory

	node    *etcd.RawNode // nil: not in the set, or the set has ended
	log     *raftLog
	chain   chain  // the committed blocks in the log
	write   *write // the Persist that has not been answered; nil: none
	gate    gate
	timer   timer
	lead    leadership
	idle    idleness
	repairs repairs
	// handedOverAt is when this orderer last handed over the leadership.
	handedOverAt time.Time
}

// Disk is what an orderer finds on its disk when it starts.
type Disk struct {
	State  State
	Ledger block.Tip // the last block in the ledger
	// Lost is set if there is no state. Then the orderer needs a new life. An empty state without Lost is the operator's word
	// that the key has signed nothing above the ledger, as when a network begins.
	Lost bool
	// Blocks are the headers of the stored bodies above the ledger.
	Blocks []block.SignedHeader
}

// New returns the core of an orderer. The set is that of the ledger's next block.
func New(now time.Time, cfg Config, set Set, d Disk) *Core {
	c := &Core{
		cfg: cfg.withDefaults(), rng: rand.New(rand.NewPCG(cfg.Seed, 0)), set: set, self: set.index(cfg.Self), sealed: d.Ledger,
		early: map[block.PublicKey]*Message{}, renewed: map[block.PublicKey]int64{},
		repairs: repairs{signed: map[block.ID]block.SignedHeader{}},
	}
	defer c.finish(now)
	if d.State.Lost() {
		d.Lost, d.State = true, State{}
	}
	c.lost = d.Lost || (d.State.Outside && d.State.Group.IsZero())
	for _, h := range d.Blocks {
		c.repairs.signed[h.ID()] = h
	}
	c.life = life{number: d.State.Life, pending: d.State.Outside, askAt: now}
	switch {
	case d.Lost && !cfg.off.has(newLifeAfterLoss):
		c.halt("its state is missing")
	case d.State.Outside:
		c.halted = "it does not belong to the orderers' group yet"
	case d.State.Group.IsZero():
		c.life = life{asked: d.State.Life, isNew: true}
	}
	c.restoreLock(&d)
	c.join(now, set, d.State)
	c.checkStored()
	c.flush(now)
	return c
}

// restoreLock sets the lock at the start of the process. A lock of an earlier set has no meaning any more, as that set has
// ended with a sealed block.
func (c *Core) restoreLock(d *Disk) {
	c.lock = Lock{d.Ledger.Height, d.Ledger.ID}
	signed := d.State.Lock
	switch {
	case d.State.Group.IsZero():
		c.memory.height = d.Ledger.Height
		if d.State.Base.Tip.ID != c.set.Start.ID { // otherwise see State.Reset
			return
		}
	case d.State.Group != c.set.Start.ID:
		c.memory.height = c.set.Start.Height
		return
	}
	c.memory.height = max(c.memory.height, signed.Height)
	if signed.Height > d.Ledger.Height {
		c.lock = signed
	}
}

// Begin ends the current set, and begins the next one. The driver calls it after Appended with the set's last block.
func (c *Core) Begin(now time.Time, set Set) {
	defer c.finish(now)
	first := c.firstCandidate(&set)
	c.noteLives(&set)
	c.lock = Lock{set.Start.Height, set.Start.ID}
	c.memory = memory{height: set.Start.Height}
	clear(c.repairs.signed)
	c.join(now, set, State{})
	if c.self == first {
		c.campaign(now)
	}
	for i, key := range set.Orderers {
		if m := c.early[key]; m != nil && c.node != nil {
			c.receive(now, i, m)
		}
	}
	clear(c.early)
	c.flush(now)
}

// firstCandidate returns the index of the orderer that stands for election at once in the next set: the old leader, if it is
// in the set. The others do so after a time-out.
func (c *Core) firstCandidate(next *Set) int {
	leader := c.producer // of the closing block, unless there has been an election since
	if i := fromRaftID(c.timer.role.leader); i >= 0 {
		leader = c.set.Orderers[i]
	}
	return max(0, next.index(leader))
}

// join begins to take part in a set, with the persisted state of its Raft group, if there is one.
func (c *Core) join(now time.Time, set Set, s State) {
	if s.Group != set.Start.ID {
		s = State{Group: set.Start.ID, Base: Base{Tip: set.Start}}
	}
	c.set, c.self = set, set.index(c.cfg.Self)
	c.heard = make([]time.Time, len(set.Orderers))
	c.votes = newSignatures(len(set.Orderers))
	c.memory.reminders = make([]Lock, len(set.Orderers))
	c.node, c.gate, c.lead, c.timer = nil, newGate(), leadership{}, timer{}
	c.freezing, c.frozen = false, s.Frozen
	c.idle, c.repairs = idleness{}, repairs{signed: c.repairs.signed, last: c.repairs.last}
	if c.write != nil {
		c.write.void, c.write.freeze = true, false
	}
	if !c.admitted(&set) {
		return
	}
	c.lost = false
	c.log = newRaftLog(set.voters(c.cfg.off), &s)
	c.chain = newChain(s.Base)
	if c.frozen {
		return
	}
	c.startRaft(now)
	c.timer.resendAt = now
	if len(set.Orderers) == 1 {
		c.campaign(now)
	}
}

// startRaft starts the library from what is persisted.
func (c *Core) startRaft(now time.Time) {
	node, err := etcd.NewRawNode(&etcd.Config{
		ID:                        raftID(c.self),
		ElectionTick:              electionTicks,
		HeartbeatTick:             heartbeatTicks,
		Storage:                   c.log,
		Applied:                   c.log.base.Index,
		MaxSizePerMsg:             maxAppendSize,
		MaxInflightMsgs:           16,
		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true,
		Logger:                    logger{},
	})
	if err != nil {
		panic(err)
	}
	c.node = node
	c.observeRole(now)
	c.restartElection(now)
}

// Effects returns the effects since the last call.
func (c *Core) Effects() []Effect {
	out := c.effects
	c.effects = nil
	return out
}

func (c *Core) add(e Effect) { c.effects = append(c.effects, e) }

// write is a Persist that has not been answered.
type write struct {
	ready    *etcd.Ready       // nil: only the lock is written
	messages []*raftpb.Message // that have to wait for the answer
	lock     Lock
	void     bool   // the set has ended meanwhile, or this orderer's part in it
	life     uint64 // the new life that is written; 0: none
	freeze   bool   // the orderer is frozen after it
}

// flush handles everything that the library has ready, and then the appends that wait, up to the next Persist.
func (c *Core) flush(now time.Time) {
	for more := true; more && c.node != nil; {
		switch {
		case c.repairs.due != 0:
			c.replaceLog(now)
		case c.write != nil:
			more = false
		case c.repairs.unsaved:
			c.persistLog()
		case c.freezing:
			c.persistFrozen()
			return
		default:
			more = c.handleReady(now) || c.admitNext(now)
		}
	}
	c.observeRole(now)
	c.askForDraft()
}

// handleReady handles the next Ready of the library and the next lock. It reports whether there was one.
func (c *Core) handleReady(now time.Time) bool {
	w := &write{lock: c.lock}
	mustSync := false
	if c.node.HasReady() {
		rd := c.node.Ready()
		w.ready = &rd
		mustSync = rd.MustSync || !etcd.IsEmptySnap(rd.Snapshot)
		w.messages = c.sendEarly(now, &rd)
		c.apply(&rd)
	}
	c.chooseLock(w)
	isEmpty := w.ready == nil && w.lock == c.lock
	if c.repairs.due != 0 || isEmpty {
		return c.repairs.due != 0
	}
	if c.cfg.off.has(signAfterSync) && w.lock != c.lock {
		c.lock = w.lock
		c.sign(now)
		mustSync = true
	}
	if mustSync || w.lock != c.lock {
		c.write = w
		c.add(c.persist(w))
	} else {
		c.complete(now, w)
	}
	return true
}

// sendEarly sends the messages that may leave before the Ready is synced, and returns the others. A leader may send
// entries at once, since it counts itself only after its own write. Answers and votes have to wait.
func (c *Core) sendEarly(now time.Time, rd *etcd.Ready) (late []*raftpb.Message) {
	for _, m := range rd.Messages {
		if fromRaftID(m.GetTo()) >= len(c.set.Orderers) {
			continue // see Set.voters
		}
		switch m.GetType() {
		case raftpb.MsgSnap:
			if c.lead.leads() { // it may have lost the leadership since
				c.lead.snapshots[fromRaftID(m.GetTo())] = now
			}
			c.sendRaft(m)
		case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgTimeoutNow:
			c.repeatInherited(m)
			c.sendRaft(m)
		default:
			if c.cfg.off.has(syncBeforeAnswer) {
				c.sendRaft(m)
				continue
			}
			late = append(late, m)
		}
	}
	return late
}

func (c *Core) sendRaft(m *raftpb.Message) {
	m.Entries = consecutive(m.Entries)
	c.add(Send{To: []block.PublicKey{c.set.Orderers[fromRaftID(m.GetTo())]}, Msg: &Message{group: c.set.Start.ID, raft: m}})
}

// consecutive returns the entries before the first block that skips others, since Decode refuses such an append. The library sends
// the rest when the follower asks for it.
func consecutive(entries []*raftpb.Entry) []*raftpb.Entry {
	if len(entries) < 2 {
		return entries
	}
	var last *block.SignedHeader
	for i, raw := range entries {
		if h := fromRaft(raw).Header; h != nil {
			if last != nil && h.CheckParent(last.Tip()) != nil {
				return entries[:i]
			}
			last = h
		}
	}
	return entries
}

// persist returns the effect for a write.
func (c *Core) persist(w *write) Persist {
	hard := c.log.hard
	u := State{Life: c.life.number, Group: c.set.Start.ID, Base: c.log.base, Lock: w.lock}
	last := c.log.last()
	if rd := w.ready; rd != nil {
		if !etcd.IsEmptyHardState(rd.HardState) {
			hard = rd.HardState
		}
		if !etcd.IsEmptySnap(rd.Snapshot) {
			u.Base = baseOf(rd.Snapshot)
			last = u.Base.Index
		}
		for _, e := range rd.Entries {
			u.Entries = append(u.Entries, fromRaft(e))
			last = e.GetIndex()
		}
	}
	u.Term, u.Vote, u.Commit = hard.GetTerm(), hard.GetVote(), hard.GetCommit()
	return Persist{Update: u, Last: last}
}

// Persisted is the answer to Persist.
func (c *Core) Persisted(now time.Time) {
	defer c.finish(now)
	w := c.write
	c.write = nil
	if w.life == c.life.number {
		c.life.unsaved = false
	}
	c.askForLife(now)
	switch {
	case w.freeze && c.freezing:
		c.freeze()
	case w.void || c.node == nil:
	default:
		c.complete(now, w)
	}
	c.flush(now)
}

// complete continues after a write has been synced, or if there is nothing to write.
func (c *Core) complete(now time.Time, w *write) {
	if w.ready != nil {
		c.log.store(w.ready)
		for _, m := range w.messages {
			c.sendRaft(m)
		}
		c.node.Advance(*w.ready)
		c.observeRole(now)
	}
	if w.lock != c.lock && w.lock.Height > c.lock.Height {
		c.lock = w.lock
		c.sign(now)
	}
}
