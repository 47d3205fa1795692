package bft

import (
	"container/heap"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
)

// The world runs real cores in virtual time, over a network, disks and pools that a seed controls.

// ms is a time or a duration in the world.
type ms = int64

const (
	never = ms(1) << 50
	epoch = ms(1_800_000_000_000)
)

// simTx is a transaction.
type simTx struct {
	id         block.ID
	born, done ms
	height     uint64 // of its block; 0: it is not committed
	pools      uint64 // a bit for each node whose pool has it
	isLone     bool   // other pools refuse it
	isMarker   bool
	isOwed     bool // a correct orderer has had it after the network became stable
}

// simBlock is a block with the set that follows it.
type simBlock struct {
	block.Header
	id        block.ID
	producer  int
	txs       []*simTx
	isInvalid bool
	isEarly   bool // it was proposed before its parent was in the producer's ledger
	next      Set
}

func (b *simBlock) ValidHeader() *block.Header { return &b.Header }

// event is something that is due. If node is set, it is dropped unless that node runs.
type event struct {
	at   ms
	seq  uint32
	life uint32 // of node; 0: any
	node *node
	from *node
	msg  *Message // if do is nil
	do   func()
}

type events []*event

func (h events) Len() int      { return len(h) }
func (h events) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *events) Push(x any)   { *h = append(*h, x.(*event)) }

func (h events) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].seq < h[j].seq
}

func (h *events) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

type world struct {
	scenario
	checker
	weather
	rng   *rand.Rand
	now   ms
	seq   uint32
	queue events

	keys   []block.PublicKey
	nodes  []*node // by the index of the key, followed by twins
	quorum int
	stolen uint64 // the keys with which the adversary signs anything
	faulty uint64 // the keys that count among the f
	frozen uint64

	blocks       map[block.ID]*simBlock
	byHeight     map[uint64][]*simBlock
	chain        []*simBlock // the sealed blocks, from the genesis on
	txs          []*simTx    // of clients
	lastTx       uint64
	plans        map[[3]uint64]*Message
	partlySealed map[block.ID]uint64 // the keys whose partial seals the other peers have
	isQuiet      bool                // the faulty orderers have stopped
}

func newWorld(s scenario) *world {
	w := &world{
		scenario: s, rng: rand.New(rand.NewPCG(s.seed, 2)), checker: newChecker(),
		blocks: map[block.ID]*simBlock{}, byHeight: map[uint64][]*simBlock{}, plans: map[[3]uint64]*Message{}, partlySealed: map[block.ID]uint64{},
	}
	for i := range s.n {
		w.keys = append(w.keys, block.PublicKey{byte(i + 1)})
	}
	genesis := &simBlock{id: block.ID{1}, next: Set{Orderers: w.nextOrderers(), Start: block.ID{1}}}
	w.quorum = block.Quorum(len(genesis.next.Orderers))
	if omitted == "quorumSize" {
		w.quorum = 2*genesis.next.faults() + 1
	}
	w.chain, w.crashRate = []*simBlock{genesis}, pick(w, []float64{0, 0.01, 0.08})
	for key := range s.n {
		w.addNode(key)
	}
	for _, n := range w.nodes[:s.n] {
		n.corrupt()
	}
	return w
}

func (w *world) addNode(key int) {
	n := &node{w: w, index: len(w.nodes), key: key, strategy: w.strategies[key], tip: w.chain[0], disk: &stored{}, bodiesTo: ^uint64(0)}
	if w.stable > 0 {
		n.clock = w.between(-10_000, 10_000)
	}
	w.nodes = append(w.nodes, n)
}

func (w *world) between(low, high ms) ms { return low + w.rng.Int64N(high-low+1) }
func (w *world) chance(p float64) bool   { return p > 0 && w.rng.Float64() < p }
func (w *world) isStolen(key int) bool   { return w.stolen>>key&1 == 1 }
func (w *world) tip() *simBlock          { return w.chain[len(w.chain)-1] }

func pick[T any](w *world, from []T) (t T) {
	if len(from) > 0 {
		t = from[w.rng.IntN(len(from))]
	}
	return t
}

func (w *world) schedule(delay ms, e *event) {
	w.seq++
	e.at, e.seq = w.now+delay, w.seq
	heap.Push(&w.queue, e)
}

func (w *world) after(delay ms, do func()) { w.schedule(delay, &event{do: do}) }

func (w *world) runUntil(until ms) {
	for len(w.queue) > 0 && w.queue[0].at <= until && w.violation == "" {
		e := heap.Pop(&w.queue).(*event)
		w.now = e.at
		switch n := e.node; {
		case n == nil:
			e.do()
		case n.core == nil || n.isHung || e.life != 0 && e.life != n.life:
		case e.do == nil:
			n.core.Receive(w.keys[e.from.key], e.msg)
			n.step()
		default:
			e.do()
		}
	}
	w.now = max(w.now, until)
}

// newBlock returns a block without transactions. Some blocks close the set.
func (w *world) newBlock(parent *simBlock, producer int, at time.Time) *simBlock {
	b := &simBlock{producer: producer, next: parent.next}
	b.Header = block.Header{Version: block.HeaderVersion3, Height: parent.Height + 1, Parent: parent.id, Producer: w.keys[producer], TimeNano: max(at.UnixNano(), parent.TimeNano+1)}
	binary.BigEndian.PutUint64(b.TxRoot[:], uint64(len(w.blocks)))
	b.Closing = (w.allClose || !w.isStolen(producer)) && w.chance(w.closing)
	if b.id = b.ID(); b.Closing {
		b.next = Set{Orderers: w.nextOrderers(), Start: b.id, Rules: b.next.Rules + 1}
	}
	w.blocks[b.id], w.byHeight[b.Height] = b, append(w.byHeight[b.Height], b)
	return b
}

// signature stands for a signature: the adversary calls it only for keys that it has, and for votes that exist.
func signature(key int, v *Vote) (s block.Signature) {
	sum := mix(uint64(key), uint64(v.Kind), binary.BigEndian.Uint64(v.Block[:]))
	if v.Kind != Sign {
		sum = mix(sum, v.Height, binary.BigEndian.Uint64(v.Parent[:]), uint64(v.Round), uint64(v.Prepared))
	}
	binary.BigEndian.PutUint64(s[:], sum)
	return s
}

func verify(by block.PublicKey, v *Vote, s block.Signature) bool {
	return signature(int(by[0])-1, v) == s
}

func mix(values ...uint64) (h uint64) {
	for _, v := range values {
		h = (h + v + 1) * 0x9e3779b97f4a7c15
		h ^= h >> 29
	}
	return h
}

// someCorrect returns a correct orderer that runs, or nil.
func (w *world) someCorrect() *node {
	for range 100 {
		if n := w.nodes[w.rng.IntN(w.n)]; n.strategy == correct && n.core != nil && !n.isHung {
			return n
		}
	}
	return nil
}

// gossip adds a transaction to a pool, and usually sends it to the others.
func (w *world) gossip(n *node, t *simTx) {
	w.lastTx++
	binary.BigEndian.PutUint64(t.id[:], w.lastTx)
	n.admit(t)
	if t.isLone || w.chance(w.lostGossip) {
		return
	}
	for _, other := range w.nodes {
		w.sendTx(n, other, t)
	}
}

func (w *world) sendTx(from, to *node, t *simTx) {
	w.send(from, to, txTraffic, &event{do: func() { to.admit(t); to.step() }})
}

func (w *world) sendBody(from, to *node, b *simBlock) {
	if from.bodiesTo>>to.key&1 == 1 {
		w.send(from, to, bodyTraffic, &event{do: func() { to.cache(b); to.step() }})
	}
}

func (w *world) submitLoad() {
	if w.now > w.stable+w.load {
		return
	}
	if n := w.someCorrect(); n != nil {
		t := &simTx{born: w.now}
		w.txs = append(w.txs, t)
		w.gossip(n, t)
		n.step()
	}
	w.after(ms(w.rng.ExpFloat64()*float64(w.gap)+0.5), w.submitLoad)
}

// catchUp stands for dissemination, which brings sealed blocks to a peer that is behind.
func (w *world) catchUp() {
	for _, n := range w.nodes {
		if n.core != nil && !n.isHung && n.tip.Height < w.tip().Height && (w.now >= w.stable || w.chance(0.15)) {
			n.append(w.chain[n.tip.Height+1])
		}
		n.retryTxs()
	}
	w.after(250, w.catchUp)
}

// run runs a scenario, and returns the first violation, or "".
func run(s scenario) *world {
	w := newWorld(s)
	for _, n := range w.nodes {
		n.start()
	}
	if slices.Contains(s.strategies, forger) {
		w.after(1, w.forge)
	}
	w.changeWeather()
	w.catchUp()
	w.submitLoad()
	w.planOperators()
	w.runUntil(s.stable)
	for _, n := range w.nodes {
		for _, t := range n.pool {
			t.isOwed = t.isOwed || n.strategy == correct && !t.isLone
		}
	}
	w.runUntil(s.stable + s.load)
	if !s.safetyOnly {
		w.checkProgress()
		w.checkRest()
	}
	w.checkFreeze()
	return w
}

func (w *world) String() string {
	return fmt.Sprintf("%s, %d orderers %v, seed %d", w.family, w.n, w.strategies, w.seed)
}
