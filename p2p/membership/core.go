package membership

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// Config configures a core. Self, Sign and Incarnation are required.
type Config struct {
	// Self is the peer's own public key.
	Self block.PublicKey
	// Sign signs a record's content with the private key of Self.
	Sign func(content []byte) block.Signature
	// SignTags signs the content of a tag set with the same key. It is needed only for SetTags.
	SignTags func(content []byte) block.Signature
	// Incarnation identifies this start of the peer. It must be greater than the incarnation of any earlier start.
	Incarnation uint64
	// Info is the initial content of the own record.
	Info Info
	// Bootstrap are peers to connect to at the start.
	Bootstrap []Contact
	// MayDial reports whether a peer that is no live member may be dialled. Nil means that every peer may be dialled.
	MayDial func(block.PublicKey) bool
	// MaxMembers is the maximum number of members in the table; zero means the default, 16,384.
	MaxMembers int
	// Orderers are the keys of the orderers, which produce the blocks. So no member's height can exceed the height of all
	// orderers. Empty means that the orderers are not known.
	Orderers []block.PublicKey
	// Permissioned is set if the genesis lists the admitted peers, so that nobody can invent identities.
	Permissioned bool
	// FullMeshMax is the maximum number of members of a full mesh, this peer included. In a larger network the peer selects
	// neighbours at random, and Active is the number of neighbours. Zero means the defaults.
	FullMeshMax, Active int
	// KeepFirst and KeepNear are the fractions of the selected neighbours that are exempt from rotation: KeepFirst for
	// neighbours that deliver blocks first, and KeepNear for neighbours with short round-trip times.
	KeepFirst, KeepNear float64
	// Drain makes the core announce the Release of a neighbour that it replaces, by a Drain some seconds earlier.
	Drain bool
	// ReportStates turns the effect StateChanged on.
	ReportStates bool
	// ReportJoins turns the effect Joined on.
	ReportJoins bool
}

// The defaults of Config.
const (
	DefaultMaxMembers  = 16 << 10
	DefaultFullMeshMax = wire.FullMeshMax
	DefaultActive      = 64
)

// MinActive is the minimum of Config.Active. With fewer random neighbours, some peers would soon have no neighbour.
const MinActive = 4

func (c Config) withDefaults() Config {
	c.MaxMembers = cmp.Or(c.MaxMembers, DefaultMaxMembers)
	c.FullMeshMax = cmp.Or(c.FullMeshMax, DefaultFullMeshMax)
	c.Active = cmp.Or(c.Active, DefaultActive)
	return c
}

// The protocol's parameters. Those without a reason are guesses.
const (
	roundEvery        = time.Second           // time between exchanges with a random neighbour, ± a tenth
	detectionsPerBeat = 4                     // runs of the failure detector per heartbeat interval
	settleTime        = 50 * time.Millisecond // time from a change to the selection of neighbours, so that several changes need only one selection
	minBeat           = time.Second           // minimum time between two own heartbeats
	beatsPerSec       = 250                   // maximum rate of new heartbeats in the whole network
	minUpdate         = 5 * time.Second       // minimum time between two versions of the own record
	updatesPerSec     = 50                    // maximum rate of new record versions in the whole network
	// A version in which only the heights and the pool are new is written less often: progressPerSec is the maximum
	// rate of these versions in the whole network, up to maxProgressInterval between two versions of a record.
	progressPerSec      = 10
	maxProgressInterval = 15 * time.Second
	rotateEvery         = time.Minute      // time between replacements of a selected neighbour
	retryEvery          = 30 * time.Second // time between draws of missing peers to dial, by which partitions heal
	reapEvery           = time.Second      // time between calls of reap
	forcedDigest        = 16               // one in 16 exchanges continues although the checksums agree

	maxTentative      = 1024             // maximum number of tentative members in a permissionless network
	tentativeDials    = 8                // maximum number of tentative members that are dialled at a time
	maxFailedDials    = 3                // number of failed dials after which a member is unreachable: see member.unreachable
	tentativeFor      = 10 * time.Minute // time after which a tentative member is evicted
	tombstoneFor      = 10 * time.Minute // lifetime of an evicted member's tombstone: see evict
	departedFor       = 24 * time.Hour   // time after which a dead or left member is evicted in a permissionless network (as in Serf)
	gossipDepartedFor = 10 * time.Minute // time for which a dead or left member is still gossiped
	maxTombstones     = 4096             // maximum number of entries in each map of rememberedPeers
)

// The effects of a core, to be carried out in order.
type (
	// Send sends a message to a neighbour.
	Send struct {
		To      block.PublicKey
		Message Message
	}
	// Connect asks the driver to keep a connection to a peer until Release. A later Connect to the same peer
	// replaces the peer's addresses, and ends the wait for the next dial.
	Connect struct{ Contact }
	// Release ends the effect of Connect.
	Release struct{ Key block.PublicKey }
	// Persist stores an incarnation. The incarnation must be durable before the next effect is carried out.
	Persist struct{ Incarnation uint64 }
	// Equivocation reports a member that has signed two different records with the same version. For an hour the member is
	// not selected as a neighbour, and its vote does not count.
	Equivocation struct{ Key block.PublicKey }
)

// Effect is an effect of a core.
//
//sumtype:decl
type Effect interface{ effect() }

func (Send) effect()         {}
func (Connect) effect()      {}
func (Release) effect()      {}
func (Persist) effect()      {}
func (Equivocation) effect() {}

// Stats has a core's counters.
type Stats struct {
	Rounds     uint64 // exchanges that this peer has begun
	Agreed     uint64 // exchanges that ended because the checksums agreed
	Digests    uint64 // sent Digests
	Deltas     uint64 // sent Deltas
	RecordsIn  uint64 // received records
	RecordsNew uint64 // received records that were added to the view
	BeatsIn    uint64 // received heartbeats
	BeatsNew   uint64 // received heartbeats that were new
	Deaths     uint64 // members that were considered dead
	Returns    uint64 // suspect or dead members that were alive again
	TagSetsNew uint64 // received tag sets that were stored
	TableFull  uint64 // records that were refused because the table was full
}

// Core maintains one peer's view of the membership. It is not safe for concurrent use, starts no goroutine, and gets the
// time only from the arguments of its methods.
//
// Core itself reconciles records and detects failures. Each other job has a type, which shares the view and the network with Core.
type Core struct {
	cfg   Config
	rng   *rand.Rand
	stats Stats
	due   timers // when the next regular actions are due
	left  bool   // Leave was called

	view view
	net  network

	own        ownRecord
	detector   detectorState
	remembered rememberedPeers
	isolatedAt time.Time // the last time at which this peer had no neighbour

	selection selector
	voters    voters
	history   history
	events    broadcaster
	tags      tagExchange
	aggregate aggregator
}

// timers has the times of the next regular actions.
type timers struct {
	round, beat, detection, update, suspicions, refutation, replies, reaping time.Time
}

// ownRecord is the state from which the core makes its own record and heartbeats.
type ownRecord struct {
	info         Info          // content of the next version
	dirty        bool          // info or the events differ from the current version of the record
	urgent       bool          // the change is more than new heights and another pool
	secret       [32]byte      // the secrets of the hash chains are derived from it
	anchor       anchor        // anchor of chain
	chain        []chainLink   // hash chain of the heartbeats; nil: it is used up
	beatInterval time.Duration // value of view.beatInterval at the last heartbeat
}

// New returns a core that knows only this peer and the bootstrap peers. All random choices and the secrets of the
// heartbeats are derived from the seed. So outside of tests the seed must be unpredictable.
func New(now time.Time, cfg Config, seed [32]byte) *Core {
	c := &Core{
		cfg: cfg.withDefaults(),
		rng: rand.New(rand.NewChaCha8(seed)),
		net: network{links: make(map[block.PublicKey]*neighbour)},
		own: ownRecord{info: cfg.Info, secret: sha256.Sum256(append([]byte("secret"), seed[:]...))},
		view: view{
			self: &member{state: Alive, verified: true, linked: true}, started: now, permissioned: cfg.Permissioned,
			tentativeBy: make(map[uint32]int), equivocators: make(map[block.PublicKey]time.Time),
		},
		remembered: rememberedPeers{tombstones: make(map[block.PublicKey]tombstone), reached: make(map[block.PublicKey]reachedPeer)},
	}
	c.selection = selector{
		cfg: &c.cfg, view: &c.view, net: &c.net, rng: c.rng, rotationDue: now.Add(rotateEvery), retryDue: now.Add(retryEvery),
		wanted: make(map[block.PublicKey]bool), bootstrap: make(map[block.PublicKey]bool), holders: make(map[block.PublicKey]bool),
		holds: make(map[block.PublicKey]*hold),
	}
	c.voters = voters{view: &c.view, net: &c.net}
	c.history = history{view: &c.view}
	c.events = broadcaster{
		view: &c.view, net: &c.net, rng: c.rng, quotas: make(map[block.PublicKey]eventQuota),
		last: uint64(max(0, now.UnixMilli())), // greater than the numbers of any earlier start
	}
	c.tags = tagExchange{view: &c.view, net: &c.net, rng: c.rng, sign: cfg.SignTags, raiseIncarnation: c.raiseIncarnation}
	c.aggregate = aggregator{cfg: &c.cfg, view: &c.view, net: &c.net, rng: c.rng}
	for _, b := range cfg.Bootstrap {
		c.selection.bootstrap[b.Key] = true
	}
	c.writeOwn(now, cfg.Incarnation, 1)
	c.due.beat, c.own.beatInterval = now.Add(c.view.beatInterval()), c.view.beatInterval()
	c.due.round = now.Add(c.jitter(roundEvery))
	c.due.detection = now.Add(c.view.beatInterval() / detectionsPerBeat)
	c.selectNeighbours(now)
	return c
}

// SetRules changes Config.Orderers and Config.Permissioned.
func (c *Core) SetRules(orderers []block.PublicKey, permissioned bool) {
	c.cfg.Orderers = orderers
	if permissioned == c.cfg.Permissioned {
		return
	}
	c.cfg.Permissioned = permissioned
	c.view.setPermissioned(permissioned)
	c.voters.regroup()
}

// writeOwn writes and signs a new version of the own record. If the current hash chain of heartbeats is not used up,
// the new version keeps its anchor.
func (c *Core) writeOwn(now time.Time, incarnation, version uint64) {
	if c.own.chain == nil {
		var secret [48]byte
		copy(secret[:], c.own.secret[:])
		binary.BigEndian.PutUint64(secret[32:], incarnation)
		binary.BigEndian.PutUint64(secret[40:], version)
		c.own.anchor, c.own.chain = newChain(sha256.Sum256(secret[:]))
	}
	r := &Record{
		Owner: c.cfg.Self, Incarnation: incarnation, Version: version, Left: c.left,
		Anchor: c.own.anchor, Info: c.own.info, LastEvent: c.events.last,
	}
	for _, e := range c.events.own {
		r.Events = append(r.Events, e.event)
	}
	r.Signature = c.cfg.Sign(r.Content())
	c.view.put(c.view.self, r)
	c.own.dirty, c.own.urgent = false, false
	c.due.update = now.Add(c.view.updateInterval())
}

// updateInterval returns the minimum time between two versions of the own record.
func (v *view) updateInterval() time.Duration {
	return max(minUpdate, time.Duration(v.live)*time.Second/updatesPerSec)
}

// progressDelay returns how much longer a new version waits if only the heights and the pool have changed. In networks
// of 50 to 750 members these changes are most of the traffic between blocks.
func (v *view) progressDelay() time.Duration {
	interval := min(time.Duration(v.live)*time.Second/progressPerSec, maxProgressInterval)
	return max(interval-v.updateInterval(), 0)
}

// Own returns the own record.
func (c *Core) Own() *Record { return c.view.self.Record }

// Restore adds members from stored records, so that the core need not discover them again. The members count as
// verified. Restore ignores members that are in the table already, and stops when the table is full. The next Tick,
// which is due at once, selects neighbours among the restored members.
func (c *Core) Restore(now time.Time, records []*Record) {
	records = slices.Clone(records[:min(len(records), c.cfg.MaxMembers)])
	slices.SortFunc(records, func(a, b *Record) int { return compareKeys(a.Owner, b.Owner) })
	members := make([]member, 0, len(records)) // a single allocation in the order of the table makes traversals faster
	for _, r := range records {
		if c.view.get(r.Owner) == nil && len(c.view.order) < c.cfg.MaxMembers {
			_, linked := c.net.links[r.Owner]
			members = append(members, member{state: Alive, verified: true, linked: linked, stateSince: c.view.sinceStart(now)})
			m := &members[len(members)-1]
			c.updateLastHeard(now, m, c.view.sinceStart(now))
			c.view.put(m, r)
		}
	}
	c.selection.due = now
}

// Update changes the content of the own record. The core writes the new version with some delay, since a version for
// every block would cause more traffic than the blocks. The info must pass Record.Check.
func (c *Core) Update(now time.Time, info Info) {
	if !info.equal(c.own.info) {
		before := c.own.info
		before.Height, before.Tip, before.Base, before.Pool, before.PoolSize = info.Height, info.Tip, info.Base, info.Pool, info.PoolSize
		c.own.urgent = c.own.urgent || !info.equal(before)
		c.own.info, c.own.dirty = info, true
		c.updateOwn(now)
	}
}

func (i Info) equal(o Info) bool {
	isSameNode := slices.Equal(i.Addrs, o.Addrs) && i.Orderer == o.Orderer && i.Software == o.Software && i.API == o.API
	isSameChain := i.Base == o.Base && i.Height == o.Height && i.Tip == o.Tip
	isSamePool := i.Pool == o.Pool && i.PoolSize == o.PoolSize
	return isSameNode && isSameChain && isSamePool
}

// updateOwn writes a new version of the own record if its content has changed and a new version is allowed.
func (c *Core) updateOwn(now time.Time) {
	c.dropOldEvents(now)
	due := c.due.update
	if !c.own.urgent {
		due = due.Add(c.view.progressDelay())
	}
	if c.own.dirty && !c.left && !now.Before(due) {
		c.writeOwn(now, c.view.self.Incarnation, c.view.self.Version+1)
	}
}

// Leave tells all neighbours that this peer leaves the network. Afterwards the core ignores all calls.
func (c *Core) Leave(now time.Time) {
	if c.left {
		return
	}
	c.left = true
	c.publishOwn(now)
}

// publishOwn writes a new version of the own record, and sends it to all neighbours.
func (c *Core) publishOwn(now time.Time) {
	c.writeOwn(now, c.view.self.Incarnation, c.view.self.Version+1)
	for _, k := range c.net.linkedKeys {
		c.net.send(k, &Delta{Records: []*Record{c.view.self.Record}})
	}
}

// Tick performs all actions that are due.
func (c *Core) Tick(now time.Time) {
	if c.left {
		return
	}
	c.updateOwn(now)
	c.tags.updateOwn(now)
	if !now.Before(c.due.beat) {
		c.advanceBeat(now)
	}
	if !now.Before(c.due.detection) {
		c.detectFailures(now)
	}
	if !now.Before(c.due.round) {
		c.due.round = now.Add(c.jitter(roundEvery))
		c.beginRound(now)
		c.tags.begin(now)
	}
	if !now.Before(c.selection.due) {
		c.selectNeighbours(now)
	}
	c.sendReplies(now)
}

// selectNeighbours removes what has expired, and then selects the peers to connect to.
func (c *Core) selectNeighbours(now time.Time) {
	if len(c.net.links) == 0 {
		c.isolatedAt = now
	}
	if !now.Before(c.due.reaping) {
		c.due.reaping = now.Add(reapEvery)
		c.expire(now)
		c.reap(now)
	}
	c.selection.run(now)
}

// Deadline returns when Tick is next due; zero means never.
func (c *Core) Deadline() time.Time {
	if c.left {
		return time.Time{}
	}
	next := earliest(c.due.round, c.due.beat, c.due.detection, c.selection.due)
	if len(c.detector.replies) > 0 {
		next = earliest(next, c.due.replies)
	}
	if c.tags.dirty {
		next = earliest(next, c.tags.due)
	}
	return next
}

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

// Effects returns the effects since the last call.
func (c *Core) Effects() []Effect {
	out := c.net.effects
	c.net.effects = nil
	return out
}

// Stats returns the counters.
func (c *Core) Stats() Stats { return c.stats }

// Size returns the number of live members. It includes this peer, but no tentative members.
func (c *Core) Size() int { return c.view.live }

// Known is like Size, but includes tentative members, also those that were evicted lately. Members that only dial out can never verify
// each other in a permissionless network. Any neighbour can raise the result by inventing members.
func (c *Core) Known() int {
	known := c.view.live + c.view.tentative
	for _, t := range c.remembered.tombstones {
		if t.wasTentative {
			known++
		}
	}
	return known
}

// jitter returns d after a random change by up to a tenth.
func (c *Core) jitter(d time.Duration) time.Duration {
	return d - d/10 + time.Duration(c.rng.Int64N(int64(d/5)))
}
