package malicious

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// world is the network of a case.
type world struct {
	t       *testing.T
	setup   setup
	began   time.Time
	genesis *genesis.Genesis
	history []*chain.Checked
	state   *chain.State // after the history
	limits  block.Limits // upper bounds for all messages
	net     *simlinks.Network
	ids     []wire.PeerID // by peer, also of those that may join
	peers   []*peer
	hosts   sync.Map // the peers by number, for their sockets
	member  *member
	liar    *liar // nil without applications
	nonce   uint64
	healed  atomic.Bool // no packets are lost any more

	coalition *coalition // nil without accomplices

	orderers       []block.PublicKey // when the case begins
	decodeOrdering func([]byte) error
	chain          map[uint64]block.ID  // the blocks above the history
	writerToggles  []uint64             // heights of the blocks that have removed the member from the writers, or added it
	owed           map[block.ID]receipt // until the transaction is committed or expires, or a peer without a journal stops
}

// peer is a node and what outlives its restarts.
type peer struct {
	number   int
	config   node.Config
	node     *node.Node
	app      *testapp.Snapshotting // nil: it has none
	prove    intercept.Prove
	offline  atomic.Int32   // the number of its present outages
	blocked  []int          // the peers to which it has no link
	pruned   bool           // by a step
	read     uint64         // the height up to which its blocks have been checked
	stop     func()         // nil while the node is stopped
	sent     []atomic.Int64 // bytes of packets, by receiver
	accepted sync.Map       // the time.Time at which it has first accepted a block, by height
}

func (p *peer) ledgerConfig() ledger.Config {
	c := ledger.Config{Genesis: p.config.Genesis, Memory: p.config.Memory}
	if p.config.Dir != "" {
		c.Dir = filepath.Join(p.config.Dir, "ledger")
	}
	return c
}

func newWorld(t *testing.T, s setup) *world {
	w := &world{t: t, setup: s, began: time.Now()}
	w.chain, w.owed = map[uint64]block.ID{}, map[block.ID]receipt{}
	for i := range len(s.Keep) + maxJoins {
		w.ids = append(w.ids, p2p.PeerIDFromKey(keyOf(i).Public()))
	}
	w.makeGenesis()
	w.member = &member{w: w, counts: map[string]int{}, forged: map[block.ID]string{}, mutator: mutator{
		w: w, parser: parser{network: w.genesis.ID(), key: keyOf(0), forge: s.Role != soleOrderer || s.Equivocate}, corpus: corpus{},
	}}
	if s.Accomplices > 0 {
		w.coalition = &coalition{w: w}
	}
	w.makeHistory()
	if s.Lasting == nil && s.State == nil {
		w.member.recordSamples(w.history)
	}
	w.net = simlinks.New(w.latency, w.lost)
	for i, keep := range s.Keep {
		p := w.addPeer(s.History, keep)
		for other := range i {
			p.config.Bootstrap = append(p.config.Bootstrap, w.address(other))
		}
		if s.Neighbours > 0 && i > 2 {
			p.config.Bootstrap = p.config.Bootstrap[:2]
		}
	}
	for _, p := range w.peers {
		w.start(p)
	}
	return w
}

func (w *world) must(err error) {
	if w.t.Helper(); err != nil {
		w.t.Log(err)
		explore.Fail("the generator has failed", "%v", err)
	}
}

func (w *world) logf(format string, args ...any) {
	fmt.Printf("%7.3f %s\n", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
}

// latency returns the one-way delay of a packet.
func (w *world) latency(from, to int) time.Duration {
	c := w.setup.Lasting
	if c == nil || c.Near && (from == 0 || to == 0) {
		return 5 * time.Millisecond
	}
	return millis(c.Delay)
}

func (w *world) address(peer int) string {
	return simlinks.Address(peer) + "/p2p/" + string(w.ids[peer])
}

// successor returns the peer that can replace the member as an orderer.
func (w *world) successor() int { return w.setup.Orderers }

// indexOf returns a peer's index among the orderers at the start of the case. Any other peer claims the first one.
func (w *world) indexOf(peer int) int { return max(0, slices.Index(w.orderers, keyOf(peer).Public())) }

// mayOrder reports whether a peer is an honest orderer, or can become one.
func (w *world) mayOrder(peer int) bool {
	_, present := w.setup.orderers()
	return peer != 0 && slices.Contains(present, peer) || w.setup.Role == orderer && peer == w.successor()
}

// addPeer adds a stopped peer that has the history up to a height.
func (w *world) addPeer(height, keep uint64) *peer {
	i := len(w.peers)
	p := &peer{number: i, sent: make([]atomic.Int64, len(w.ids)), config: node.Config{
		Genesis: w.genesis, Key: keyOf(i), Seed: uint64(i + 1), Keep: ledger.Keep{Blocks: keep}, Neighbours: w.setup.Neighbours,
		Logger: w.logger(i), Cutter: ordering.CutterConfig{Timeout: 100 * time.Millisecond}, NewChain: true, ResetLock: true,
		Tags: map[string]string{"name": fmt.Sprint("peer-", i), "role": "test"},
	}}
	w.attach(p)
	if c := w.setup.Lasting; c != nil {
		p.config.Cutter, p.config.RoundTimeout = ordering.CutterConfig{MaxTxs: c.BlockTxs}, roundTimeout
		p.config.OnAccepted = func(a node.Accepted) { p.accepted.LoadOrStore(a.Height, time.Now()) }
	}
	if w.setup.Disk && (w.mayOrder(i) || i == 0 && w.setup.Lasting != nil) { // without a disk the member would begin to vote before the others
		p.config.Dir = w.t.TempDir()
	} else {
		p.config.Memory = ledger.NewMemory()
	}
	w.fillLedger(p, height)
	if w.setup.State != nil {
		w.addApp(p)
	}
	w.peers = append(w.peers, p)
	return p
}

const sendsMalformed = "an honest peer sends a malformed message"

// logger prints the warnings and errors of an honest node. The report of a finding has the last lines before it.
func (w *world) logger(peer int) *slog.Logger {
	isHonest := !w.setup.isMalicious(peer)
	level := slog.LevelWarn
	if os.Getenv("GRAPEVINE_TEST_LOG") != "" {
		level = slog.LevelDebug
	} else if !isHonest {
		return nil
	}
	check := func(_ []string, a slog.Attr) slog.Attr {
		if isHonest && a.Key == slog.MessageKey && a.Value.String() == "message of a size that peers refuse" { // no hook sees it
			explore.Fail(sendsMalformed, "peer %d: %s", peer, a.Value)
		}
		if isHonest && strings.Contains(a.Value.String(), "the application has diverged") {
			explore.Fail("an honest replica is convicted", "peer %d: %s", peer, a.Value)
		}
		return a
	}
	return slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: level, ReplaceAttr: check})).With("node", peer)
}

// lost drops the packets to peers to which the sender has no link, all during an outage, and some on lossy links. It counts the others.
func (w *world) lost(from, to net.Addr, size int) bool {
	host, _ := w.hosts.Load(simlinks.Host(from))
	p, receiver := host.(*peer), simlinks.Host(to)
	if !w.healed.Load() && (p.offline.Load() > 0 || slices.Contains(p.blocked, receiver)) {
		return true
	}
	if !w.healed.Load() && w.setup.Lossy && (p.number == 0 || receiver == 0) && rand.IntN(20) == 0 {
		return true
	}
	p.sent[receiver].Add(int64(size))
	return false
}

// attach gives a peer its link.
func (w *world) attach(p *peer) {
	rate := simlinks.UsualRate
	if c := w.setup.Lasting; c != nil {
		rate = c.Mbits * simlinks.Mbit
	}
	if w.setup.Remote && p.number == len(w.setup.Keep)-1 {
		rate /= 25
		for i := range p.number {
			if w.mayOrder(i) {
				p.blocked = append(p.blocked, i)
			}
		}
	}
	w.hosts.Store(p.number, p)
	w.net.Attach(&p.config, p.number, rate, rate)
	if w.setup.State != nil && w.setup.Lasting != nil {
		w.attachForMeasurement(p, rate)
	}
}

func (w *world) start(p *peer) {
	if p.stop != nil {
		return
	}
	p.config.Registry = prometheus.NewRegistry()
	n, err := node.New(p.config)
	if err != nil {
		explore.Fail("an honest node cannot start", "peer %d: %v", p.number, err)
	}
	p.config.NewChain, p.config.ResetLock = false, false
	synctest.Wait() // lets the host settle before the first dial
	isHonest := func(id wire.PeerID) bool { return !w.setup.isMalicious(slices.Index(w.ids, id)) }
	hooks := intercept.Hooks{Penalty: func(offender wire.PeerID, offence, detail string) bool {
		if isHonest(offender) {
			explore.Fail("an honest peer is penalized: "+offence, "peer %d penalizes peer %d: %s", p.number, slices.Index(w.ids, offender), detail)
		}
		return !w.setup.Strict
	}, Outgoing: func(to wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
		if isHonest(to) && !(frame{lane, msg}).wellFormed(w) { // the member may get its own nonsense back
			explore.Fail(sendsMalformed, "peer %d, lane %s, %d bytes: %.64x", p.number, lane, len(msg), msg)
		}
		return [][]byte{msg}
	}}
	hooks.Prover = func(prove intercept.Prove) { p.prove = prove }
	switch {
	case isHonest(n.ID()):
	case w.coalition != nil:
		hooks = w.coalition.hooks(p)
	case w.liar != nil:
		hooks = w.liar.hooks()
	default:
		hooks = w.member.hooks()
	}
	run := simlinks.Start(intercept.With(w.t.Context(), hooks), func(ctx context.Context) error {
		if err := n.Run(ctx); isHonest(n.ID()) && (err != nil || ctx.Err() == nil) {
			explore.Fail("an honest node has ended: "+withoutNumbers(err), "peer %d: %v", p.number, err)
		}
		return nil
	})
	p.node, p.stop = n, func() { w.must(run.Stop()) }
	synctest.Wait() // for Attach
}

func (w *world) stop(p *peer) {
	if p.stop != nil {
		w.checkNotHalted(p)
		p.stop()
		p.stop = nil
		maps.DeleteFunc(w.owed, func(_ block.ID, r receipt) bool { return r.peer == p && p.config.Dir == "" })
	}
}

// honest returns the honest peers that run.
func (w *world) honest() []*peer {
	return slices.DeleteFunc(slices.Clone(w.peers), func(p *peer) bool { return p.stop == nil || w.setup.isMalicious(p.number) })
}

// highest returns the running peer with the longest chain.
func (w *world) highest() *peer {
	best := w.peers[0]
	for _, p := range w.honest() {
		if best.number == 0 || p.node.Tip().Height > best.node.Tip().Height {
			best = p
		}
	}
	return best
}

// run runs a step. A step for a peer that has not joined, or does not run, applies to none or to another one.
func (w *world) run(s step) {
	p := w.peers[s.Peer%len(w.peers)]
	switch s.Do {
	case send:
		w.await(3*time.Second, func() bool { return w.setup.Strict || len(w.peers[0].node.Neighbours()) > 0 })
		w.member.sendVariants(s)
		return
	case sendSweeps:
		w.member.sendSweeps(s)
		return
	case mark:
		w.member.sendMarkers(s)
		return
	case write:
		w.member.sendPayloads(s)
		return
	case vote, lead, echo, sweep, replace, precede, follow, redirect, delay, withhold:
		w.member.adopt(s)
		return
	}
	w.logf("%+v", s)
	switch s.Do {
	case submit, submitCold:
		w.submit(p, s)
	case stop, restart:
		if p.number != 0 && (w.setup.Disk || !w.mayOrder(p.number)) { // an orderer without a disk would forget what it has signed
			w.stop(p)
		}
		if s.Do == restart {
			w.start(p)
		}
	case start:
		for _, p := range w.peers {
			w.start(p)
		}
	case crown:
		w.crown(true)
	case expectProgress:
		w.expectProgress(p)
	case join:
		w.join(p, s)
	case outage:
		p.offline.Add(1)
		time.AfterFunc(time.Duration(s.Count)*time.Millisecond, func() { p.offline.Add(-1) })
	case prune:
		if p.stop != nil && p.number != archive {
			p.pruned = true
			w.must(p.node.PruneNow(ledger.Keep{Blocks: uint64(s.Count)}))
		}
	case changeRules:
		w.submitChange(chain.Step{Action: chain.SetMaxBlockTxs, Value: 1000 + w.nonce})
	case toggleWriter:
		w.toggleWriter()
	case dismiss:
		if w.setup.Role == orderer {
			w.submitChange(chain.Step{Action: chain.RemoveOrderer, Key: keyOf(0).Public()}, chain.Step{Action: chain.AddOrderer, Key: keyOf(w.successor()).Public()})
		}
	}
	time.Sleep(s.duration())
}

// submit submits transactions. A peer that is behind may refuse them.
func (w *world) submit(p *peer, s step) {
	txs := make([]*block.Tx, s.Count)
	for i := range txs {
		txs[i] = w.tx(w.highest().node.Tip().Height, s.Bytes)
	}
	if s.Do == submit {
		if p.stop != nil {
			verdicts, _ := p.node.Submit(w.t.Context(), txs)
			w.noteVerdicts(p, txs, verdicts)
		}
		return
	}
	_, present := w.setup.orderers()
	for _, i := range present {
		if w.peers[i].stop != nil {
			w.peers[i].node.Offer(time.Now().Add(-time.Second), txs) // so early that the orderer takes them for widely known
		}
	}
}

func (w *world) submitChange(steps ...chain.Step) {
	n := w.highest().node
	rules := n.Draft(time.Now(), block.PublicKey{}, []*block.Tx{w.tx(0, 0)}).Params
	_, _ = n.Submit(w.t.Context(), []*block.Tx{w.member.learn(w.change(rules, steps...))})
}

func (w *world) join(first *peer, s step) {
	if len(w.peers) == len(w.ids) {
		return
	}
	if w.setup.Role == formerSoleOrderer { // to a peer below the handover it is the present one, and can show any chain
		s.Height = max(s.Height, w.setup.handover())
	}
	if s.Height > 0 && !w.setup.hasArchive() { // a peer that keeps all blocks would rightly wait for the next one for ever
		s.Count = smallKeep
		if s.Height+3*smallKeep > w.setup.History { // and so would one that misses fewer blocks than it keeps
			s.Height = w.setup.History
		}
	}
	p := w.addPeer(s.Height, uint64(s.Count))
	p.config.Bootstrap = []string{w.address(first.number)}
	if s.Trust > 0 && w.setup.hasArchive() { // it cannot begin at a snapshot above the trusted block
		p.config.Trust = w.history[s.Trust-1].Block.Tip()
	}
	w.start(p)
}

// await waits until a condition holds, and reports whether it has.
func (w *world) await(most time.Duration, condition func() bool) bool {
	for end := time.Now().Add(most); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
