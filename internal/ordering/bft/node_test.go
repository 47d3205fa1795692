package bft

import (
	"slices"
	"time"

	"grapevine/block"
)

// strategy is how an orderer behaves.
type strategy string

const (
	correct    strategy = "correct"
	picky      strategy = "picky"    // it is correct, and its pool refuses all transactions
	lagging    strategy = "lagging"  // it is correct, and its ledger is slow, and appends all blocks that it lacks at once
	silent     strategy = "silent"   // it hangs
	slow       strategy = "slow"     // it proposes at the last moment, and censors
	censor     strategy = "censor"   // it proposes at once, only its own transactions
	withholder strategy = "withhold" // it gives its blocks to few orderers, or to none
	forger     strategy = "forger"   // it constructs messages
	twin       strategy = "twin"     // it runs twice
	restored   strategy = "restored" // it is often restored from an old copy
	impostor   strategy = "impostor" // it censors, and in later rounds proposes blocks that name the incumbent
	early      strategy = "early"    // its blocks have times at the upper limit
)

// settleAge is the age from which a comparison of pools finds a transaction, as in a node.
const settleAge = 1500

// stored is the content of an orderer's log.
type stored struct {
	State
	body *simBlock
}

type pooled struct {
	*simTx
	at ms
}

// node is an orderer's driver.
type node struct {
	w          *world
	index, key int
	strategy   strategy
	clock      ms     // how far its clock is ahead
	wait       ms     // how long it waits before it proposes, if it is faulty
	bodiesTo   uint64 // the keys that get its blocks
	isMute     bool   // it sends nothing in the rounds of correct leaders
	isHung     bool

	tip      *simBlock
	disk     *stored // nil: it has none
	image    *stored // the old copy, or its answer when it was frozen
	imageTip *simBlock

	core        *Core // nil: it is down
	life        uint32
	started     ms
	isAppending bool
	cached      []*simBlock // the proposed blocks that dissemination keeps and serves
	held        []*simBlock // those that the core holds
	restored    *simBlock   // the block on the disk, until the ledger has its parent
	pool        []pooled
	marker      *simTx
	tickAt      ms
	fetchAt     ms
	leadsSince  ms
}

// corrupt prepares a faulty orderer.
func (n *node) corrupt() {
	w := n.w
	if n.strategy == correct || n.strategy == picky || n.strategy == lagging {
		return
	}
	w.faulty |= 1 << n.key
	n.wait, n.isMute = w.timeout-5*w.maxDelay, w.chance(0.5)
	switch n.strategy {
	case twin:
		w.addNode(n.key)
		return
	case restored:
		w.after(1, func() { w.restore(n) })
		return
	case silent:
		n.isHung = true
	case withholder:
		n.bodiesTo = w.rng.Uint64() & w.rng.Uint64() >> (w.rng.IntN(2) * 64)
	case censor, impostor:
		n.wait *= w.between(0, 1)
	}
	w.stolen |= 1 << n.key
}

func (n *node) time(at ms) time.Time { return time.UnixMilli(epoch + at + n.clock) }

func (n *node) parent() Parent {
	return Parent{Tip: block.Tip{Height: n.tip.Height, ID: n.tip.id, TimeNano: n.tip.TimeNano}, Producer: n.tip.Producer}
}

func (n *node) start() {
	w := n.w
	cfg := Config{Self: w.keys[n.key], Verify: verify, Timeout: time.Duration(w.timeout) * time.Millisecond}
	cfg.Sign = func(v *Vote) block.Signature { w.record(n, *v); return signature(n.key, v) }
	if w.isStolen(n.key) {
		cfg.Timeout = 24 * time.Hour
	}
	var state *State
	if n.disk != nil {
		state, n.restored = &n.disk.State, n.disk.body
	}
	n.life++
	n.core, n.tickAt, n.started, n.marker = New(n.time(w.now), cfg, n.tip.next, n.parent(), state), never, w.now, nil
	if n.core.Standing() == Outside {
		n.marker = &simTx{born: w.now, isMarker: true}
		w.gossip(n, n.marker)
	}
	n.step()
}

// crash ends the process, which loses all that is not synced.
func (n *node) crash(down ms) {
	w := n.w
	if n.core == nil || n.core.state.Frozen && w.frozen>>n.key&1 == 0 {
		return
	}
	w.forgive(n)
	for _, t := range n.pool {
		t.pools &^= 1 << n.index
	}
	n.core, n.pool, n.cached, n.held, n.isAppending = nil, nil, nil, nil, false
	w.after(min(down, max(w.stable-w.now, 1)), n.start)
}

// later calls do after a delay, unless the process has ended.
func (n *node) later(delay ms, do func()) { n.w.schedule(delay, &event{node: n, life: n.life, do: do}) }

func (n *node) admit(t *simTx) {
	w := n.w
	isNew := t.pools>>n.index&1 == 0 && (t.height == 0 || t.height > n.tip.Height)
	isPicky := n.strategy == picky || n.strategy == lagging && w.deafLedger
	if isNew && (len(n.pool) < w.poolTxs && !isPicky || t.isMarker) {
		n.pool, t.pools = append(n.pool, pooled{t, w.now}), t.pools|1<<n.index
		t.isOwed = t.isOwed || w.now >= w.stable && n.strategy == correct && !t.isLone
	}
}

// cache stands for dissemination, which keeps only a few proposed blocks.
func (n *node) cache(b *simBlock) {
	if b.Height > n.tip.Height && !slices.Contains(n.cached, b) {
		n.cached = append(n.cached[max(len(n.cached)-3, 0):], b)
	}
}

func find(blocks []*simBlock, id block.ID) *simBlock {
	if i := slices.IndexFunc(blocks, func(b *simBlock) bool { return b.id == id }); i >= 0 {
		return blocks[i]
	}
	return nil
}

// available returns a block that this node need not fetch, or nil.
func (n *node) available(id block.ID) *simBlock {
	if n.w.isStolen(n.key) {
		return n.w.blocks[id]
	}
	return find(n.cached, id)
}

func (n *node) hold(b *simBlock) {
	n.held = append(n.held, b)
	n.core.Checked(b)
}

// isEager reports whether the orderer makes blocks of its own transactions.
func (n *node) isEager() bool {
	return !n.w.isQuiet && (n.strategy == slow || n.strategy == censor || n.strategy == impostor)
}

// cutAt returns when a leader proposes.
func (n *node) cutAt() ms {
	switch {
	case n.strategy == slow && n.isEager():
		return n.leadsSince + n.wait
	case n.isEager():
		return n.leadsSince + n.wait/20
	case len(n.pool) == 0:
		return never
	case len(n.pool) >= n.w.blockTxs:
		return 0
	}
	return n.pool[0].at + n.w.cut
}

func (n *node) draft() {
	w, producer, at := n.w, n.key, n.time(n.w.now)
	if n.strategy == impostor && n.core.Round() > 0 && w.isStolen(n.tip.producer) {
		producer = n.tip.producer
	}
	if n.strategy == early {
		at = at.Add(MaxClockSkew - time.Duration(w.between(0, 10_000))*time.Millisecond)
	}
	b := w.newBlock(n.tip, producer, at)
	n.held = append(n.held, b)
	n.core.Propose(b)
	n.spread(b, n.pool)
}

// spread fills a proposed block from a pool, and sends it to the other orderers.
func (n *node) spread(b *simBlock, pool []pooled) {
	if !n.isEager() {
		for _, t := range pool[:min(len(pool), n.w.blockTxs)] {
			b.txs = append(b.txs, t.simTx)
		}
	}
	n.cache(b)
	for _, other := range n.w.nodes {
		n.w.sendBody(n, other, b)
	}
}

// step does what the real driver does after each event.
func (n *node) step() {
	w, c, now := n.w, n.core, n.time(n.w.now)
	if b := n.restored; b != nil && b.Height <= n.tip.Height+1 {
		n.restored = nil
		n.hold(b)
	}
	var oldest Pending
	if n.isEager() {
		oldest.Arrival = now
	} else if len(n.pool) > 0 {
		oldest = Pending{n.pool[0].id, n.time(n.pool[0].at)}
	}
	c.SetPending(oldest)
	c.SetOldest(oldest.Arrival)
	next, crashes := never, false
	for again := true; again; {
		c.Step(now)
		for _, e := range c.Effects() {
			crashes = n.carryOut(e) || crashes
		}
		n.held = slices.DeleteFunc(n.held, func(b *simBlock) bool { return !c.Holds(b.id) })
		again, next = n.supply()
	}
	w.checkMemory(n)
	if at := c.Deadline(); !at.IsZero() {
		next = min(next, at.UnixMilli()-epoch-n.clock)
	}
	if next < n.tickAt {
		n.tickAt = max(next, w.now+1)
		n.later(n.tickAt-w.now, n.tick)
	}
	if crashes && n.strategy == correct {
		n.crash(w.between(1, 60))
	}
}

func (n *node) tick() {
	if n.tickAt != n.w.now {
		return
	}
	if n.tickAt = never; n.w.now < n.w.stable && n.w.chance(0.3) {
		n.cached = nil
	}
	n.step()
}

// supply gives the core blocks. It reports whether it has, and when it can give more.
func (n *node) supply() (supplied bool, next ms) {
	w, next := n.w, never
	if n.draftEarly() {
		return true, never
	}
	if !n.core.WantsDraft() {
		n.leadsSince = never
	} else if n.leadsSince = min(n.leadsSince, w.now); n.cutAt() <= w.now {
		n.draft()
		return true, never
	} else {
		next = n.cutAt()
	}
	isDue := w.now >= n.fetchAt
	for _, id := range n.core.Wanted() {
		if b := n.available(id); b == nil {
			if isDue {
				n.fetchAt = w.now + 125
				n.fetch(id)
			}
			next = min(next, n.fetchAt)
		} else if !b.isInvalid && b.Parent == n.tip.id {
			n.hold(b)
			supplied = true
		}
	}
	return supplied, next
}

// fetch asks two orderers for a block.
func (n *node) fetch(id block.ID) {
	w := n.w
	for range 2 {
		other := pick(w, w.nodes)
		if other.core == nil || other.strategy == forger && (w.now >= w.stable || w.chance(0.7)) {
			continue
		}
		if b := other.available(id); b != nil {
			w.after(w.maxDelay, func() { w.sendBody(other, n, b) })
		}
	}
}

// carryOut carries out an effect, and reports whether the process crashes after it.
func (n *node) carryOut(e Effect) (crashes bool) {
	w := n.w
	switch e := e.(type) {
	case Send:
		return n.send(e)
	case Persist:
		disk := &stored{e.State, find(n.held, e.State.Body())}
		n.later(w.syncTime(), func() { n.persisted(disk) })
	case Seal:
		n.sealed(e)
	case PartialSeal:
		n.sendPartialSeal(e)
	case Spread:
		n.cache(find(n.held, e.ID))
	case HandOver:
		for _, other := range w.nodes {
			if t := n.pool[0]; w.keys[other.key] == e.To && !t.isLone && !w.isStolen(n.key) {
				w.sendTx(n, other, t.simTx)
			}
		}
	case ShareTxs:
		for _, t := range n.pool[:min(len(n.pool), w.blockTxs)] {
			for _, other := range w.nodes {
				if w.now-t.at >= settleAge && t.pools>>other.index&1 == 0 && !t.isLone && !w.isStolen(n.key) {
					w.sendTx(n, other, t.simTx)
				}
			}
		}
	case Penalize:
		if !w.isStolen(int(e.Orderer[0]) - 1) {
			w.fail("penalized: orderer %d", e.Orderer[0]-1)
		}
	case Equivocation:
		if _, err := VerifyEquivocation(e.Bytes(), verify); err != nil || w.faulty>>(e.Orderer[0]-1)&1 == 0 {
			w.fail("accused: orderer %d, %v", e.Orderer[0]-1, err)
		}
		w.equivocations++
	case RoundChanged:
	}
	return false
}

func (n *node) send(e Send) (crashes bool) {
	w, m := n.w, e.Msg
	if !m.isWellFormed() {
		w.fail("malformed: %+v", m)
	}
	if w.isStolen(n.key) && (m.Kind == Wish || n.strategy == forger && (w.storm || n.isMute) || n.isMute && !w.isStolen(n.core.leader(n.core.Round()))) {
		return false
	}
	for _, other := range w.nodes {
		if slices.Contains(e.To, w.keys[other.key]) {
			w.messages++
			w.send(n, other, traffic(m.Kind), &event{msg: m})
		}
	}
	return m.Kind.isSigned() && w.now < w.stable && (w.chance(w.crashRate) || m.Kind == w.crashOn && !m.Repeated && w.now > n.started && w.chance(0.4))
}

func (n *node) persisted(disk *stored) {
	n.disk = disk
	n.core.Persisted()
	if n.core.Standing() == Frozen && n.w.frozen>>n.key&1 == 0 {
		n.w.frozen, n.image = n.w.frozen|1<<n.key, disk
	}
	n.step()
}

// sealed passes a seal to dissemination, which fetches the block from whoever has it.
func (n *node) sealed(e Seal) {
	w := n.w
	b := w.blocks[e.ID]
	if b == nil || b.Height != e.Height || len(e.Seal.Signatures) < w.quorum {
		w.fail("wrong seal: height %d", e.Height)
		return
	}
	n.append(b)
	for _, other := range w.nodes {
		if !w.isStolen(n.key) {
			w.send(n, other, sealTraffic, &event{do: func() { other.append(b) }})
		}
	}
}

func (n *node) append(b *simBlock) {
	if n.isAppending || b.Parent != n.tip.id {
		return
	}
	hasTurn := n.w.lagInTurns && ms(n.key) == 1+n.w.now/500%3 && n.w.now%500 < 250
	if n.isAppending = true; hasTurn {
		n.later(250, func() { n.appended(b, n.w.chain[min(int(b.Height)+1, len(n.w.chain)):]...) })
	} else if n.strategy == lagging {
		more := n.w.chain[min(int(b.Height)+1, len(n.w.chain)):]
		n.later(500, func() { n.appended(b, more...) })
	} else {
		n.later(n.w.syncTime()+n.w.appendDelay, func() { n.appended(b) })
	}
}

func (n *node) appended(first *simBlock, more ...*simBlock) {
	w, isInterrupted := n.w, false
	for _, b := range append([]*simBlock{first}, more...) {
		isInterrupted, n.tip = isInterrupted || b.producer != first.producer, b
		w.noteAppended(n, b)
		for _, t := range b.txs {
			t.pools &^= 1 << n.index
		}
	}
	b, parent := n.tip, n.parent()
	n.isAppending, n.leadsSince, parent.IsInterrupted = false, never, isInterrupted
	n.pool = slices.DeleteFunc(n.pool, func(t pooled) bool { return t.pools>>n.index&1 == 0 })
	n.cached = slices.DeleteFunc(n.cached, func(other *simBlock) bool { return other.Height <= b.Height })
	n.core.Appended(n.time(w.now), b.next, parent)
	if slices.Contains(b.txs, n.marker) {
		n.marker = nil
		n.core.Admit()
	}
	if n.strategy == slow {
		n.wait = w.timeout - w.between(0, 5*w.maxDelay)
	}
	if b.Height < w.tip().Height && (w.now >= w.stable || w.chance(0.5)) {
		n.append(w.chain[b.Height+1])
	}
	n.step()
}
