package life

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
	"grapevine/p2p/wire"
)

// peer is an identity with its home and its settings.
type peer struct {
	w        *network
	number   int
	key      sig.Key
	latency  time.Duration
	host     int // the number of its address
	keep     ledger.Keep
	home     *home
	backup   *backup // the last one; nil: none
	image    *backup // the last copy of the whole home; nil: none
	starts   uint64
	app      *testapp.Snapshotting // nil: it has none
	appHangs atomic.Int32          // counts its calls that hang

	oldCopyUntil  uint64      // it counts as a faulty orderer until the chain has this height
	mayEquivocate atomic.Bool // a rollback or --reset-lock has let it vote without the log of its earlier votes

	resetLock        bool     // the next start has --reset-lock
	appTrust         uint64   // --app-trust of the next start
	vouched          block.ID // --app-snapshot of the next start
	withoutSnapshots bool     // the next start has --snapshot-interval 0 --keep all

	aside      aside
	wasWrong   bool // its application has had a wrong state
	hasAdopted bool // its operator has given it a state, or taken its results

	process     atomic.Pointer[process] // the last one; nil: the peer has never started
	connectedAt atomic.Int64            // in nanoseconds since 1970; packets are lost before this time
	hasForgot   atomic.Bool             // it has lost a home, and with it what it may have signed
	isKnown     bool                    // it has been ready for firstQuorum, so its home records that it has signed nothing
	joinedEarly atomic.Bool             // it was made an orderer before that, so it may need a renewal or a marker, but never its operator
}

// process is one run of a peer.
type process struct {
	node    *node.Node
	ledger  *ledger.Ledger
	home    *home
	started time.Time
	run     *simlinks.Process
	prove   intercept.Prove
	stopped atomic.Bool // the operator has stopped it, or is doing so

	isStranded atomic.Bool // it has logged that no peer has its next block, or its operator has noticed that

	appTrust           uint64    // its --app-trust, until it is ready
	isWithoutSnapshots bool      // it has --snapshot-interval 0 --keep all
	troubledSince      time.Time // when its operator first saw that it is not ready; zero: it is
	lastRemedy         time.Time

	height   uint64    // at the last check of its progress
	advanced time.Time // when it last had a new block, or had no reason to get one
}

func (p *peer) String() string { return fmt.Sprint("peer ", p.number) }

func (p *peer) node() *node.Node       { return p.process.Load().node }
func (p *peer) ledger() *ledger.Ledger { return p.process.Load().ledger }
func (p *peer) height() uint64         { return p.ledger().Tip().Height }
func (p *peer) rules() *chain.Rules    { return p.ledger().State().Rules() }

func (p *peer) runs() bool {
	proc := p.process.Load()
	return proc != nil && !proc.stopped.Load()
}

func (p *peer) isConnected() bool { return time.Now().UnixNano() >= p.connectedAt.Load() }
func (p *peer) isReachable() bool { return p.runs() && p.isConnected() }
func (p *peer) isReady() bool     { return p.isReachable() && p.node().Ready() == nil }

// mayHaveJoinedEarly reports whether a set of orderers may have sealed blocks before the peer could record that it has signed nothing.
// An orderer of the genesis races with the first block.
func (p *peer) mayHaveJoinedEarly() bool { return p.joinedEarly.Load() || !p.w.isUp.Load() }

func (p *peer) disconnectFor(d time.Duration) { p.connectedAt.Store(time.Now().Add(d).UnixNano()) }

func (p *peer) reachableSince() time.Time {
	return time.Unix(0, max(p.connectedAt.Load(), p.process.Load().started.UnixNano()))
}

func (p *peer) config(proc *process) node.Config {
	w := p.w
	cfg := node.Config{
		Genesis: w.genesis, Key: p.key, Dir: p.home.dir, Keep: p.keep, ResetLock: p.resetLock, Neighbours: w.setup.Neighbours,
		Seed:    1 + w.seed<<16 + uint64(p.number)<<8 + p.starts,
		Cutter:  ordering.CutterConfig{MaxTxs: variant(p.number, 0, 5000)},
		Logger:  slog.New(&logChecker{peer: p, process: proc}),
		Tags:    variant(p.number+int(p.starts), nil, map[string]string{"name": fmt.Sprintf("peer-%d.%d", p.number, p.starts)}),
		CheckTx: w.checkPayload,
		OnDropped: func(other wire.PeerID, why string) {
			w.fail("an honest peer is disconnected for its score", "%v drops %s: %s", p, other, why)
		},
	}
	w.links.Attach(&cfg, p.host, simlinks.UsualRate, simlinks.UsualRate)
	if p.app != nil {
		cfg.App, cfg.AppTrust = p.app.App, p.appTrust
	}
	if p.app != nil && w.setup.SnapshotSeconds > 0 {
		cfg.App, cfg.SnapshotInterval = p.app, w.setup.snapshotInterval()
		cfg.AppSnapshot = p.vouched
	}
	if p.app != nil && w.setup.Mishaps {
		cfg.App = fallibleApp{p.app, &w.unreadable}
	}
	if p.withoutSnapshots {
		cfg.SnapshotInterval = 0
		cfg.Keep = ledger.Keep{}
	}
	if timeouts := w.setup.TimeoutMillis; len(timeouts) > 0 {
		cfg.Cutter.Timeout = time.Duration(variant(p.number, timeouts...)) * time.Millisecond
	}
	bootstrap := w.peers()
	if o := w.setup.Outages; o != nil {
		bootstrap = []*peer{bootstrap[o.Founder]}
		cfg.PoolMaxTxs = variant(p.number, o.PoolTxs...)
		if slices.Contains(o.OnlyDialOut, p.number) {
			cfg.Advertise = []string{simlinks.Address(nowhere)}
		}
	}
	for _, other := range bootstrap {
		if other != p {
			cfg.Bootstrap = append(cfg.Bootstrap, simlinks.Address(other.host)+"/p2p/"+genesis.PeerID(other.key.Public()))
		}
	}
	if p == w.anchor() { // it has an application, which needs every block
		next := uint64(1)
		if p.starts > 0 {
			next = w.history.delivered.Load() + 1
		}
		cfg.OnBlockFrom = next
		cfg.OnBlock = func(_ context.Context, b *block.Block) error { w.history.deliver(b); return nil }
	}
	return cfg
}

// start starts the peer, unless it runs.
func (p *peer) start() {
	if p.runs() {
		return
	}
	w, proc := p.w, &process{home: p.home, started: time.Now(), advanced: time.Now()}
	w.logf("%v starts with keep %v", p, p.keep)
	p.home.noteKeep(p.keep)
	ledgerhook.Open = func(cfg ledger.Config) (_ *ledger.Ledger, err error) {
		cfg.Dir, cfg.Memory = "", p.home.ledger
		proc.ledger, err = ledger.Open(cfg)
		return proc.ledger, err
	}
	var err error
	if proc.node, err = node.New(p.config(proc)); err != nil {
		w.fail("a peer does not start: "+withoutDetails(err.Error()), "%v: %v", p, err)
	}
	proc.appTrust = p.appTrust
	p.starts, p.resetLock, p.appTrust = p.starts+1, false, 0
	p.vouched = block.ID{}
	proc.isWithoutSnapshots, p.withoutSnapshots = p.withoutSnapshots, false
	p.process.Store(proc)
	hooks := intercept.Hooks{
		Prover: func(prove intercept.Prove) { proc.prove = prove },
		Penalty: func(other wire.PeerID, _, detail string) bool {
			if strings.HasPrefix(detail, "state ") {
				w.fail("an honest peer is penalized in state/1", "%v penalizes %s: %s", p, other, detail)
			}
			return false
		},
	}
	proc.run = simlinks.Start(intercept.With(w.t.Context(), hooks), func(ctx context.Context) error {
		var following sync.WaitGroup
		defer following.Wait()
		following.Go(func() { w.history.follow(ctx, p, proc.ledger) })
		if err := proc.node.Run(ctx); err != nil || ctx.Err() == nil {
			w.fail("a peer fails: "+withoutDetails(fmt.Sprint(err)), "%v: %v", p, err)
		}
		return nil
	})
}

// stop stops the peer as SIGTERM does, if it runs.
func (p *peer) stop() {
	if !p.runs() {
		return
	}
	p.w.logf("%v stops at height %d", p, p.height())
	proc := p.process.Load()
	proc.stopped.Store(true)
	p.w.must(proc.run.Stop())
}

// whileStopped restarts the peer, and calls do in between.
func (p *peer) whileStopped(do func()) {
	p.stop()
	do()
	p.start()
}

// kill stops the peer without a word to others. For them that is a crash. Crashes within writes are left to the tests of each store.
func (p *peer) kill() {
	connectedAt := p.connectedAt.Load()
	p.disconnectFor(time.Hour)
	p.stop()
	p.connectedAt.Store(connectedAt)
}

// describe returns a line with the peer's state. It takes no lock of the node, whose goroutines call it too.
func (p *peer) describe() string {
	if p.process.Load() == nil {
		return p.String() + " has never run"
	}
	l, r := p.ledger(), p.rules()
	return fmt.Sprintf("%v (%s): runs %v, connected %v, blocks %d to %d, keep %v, rules %d, BFT %v, orderer %v (%d of %d), has lost a home %v",
		p, wire.PeerID(genesis.PeerID(p.key.Public())).Short(), p.runs(), p.isConnected(), l.Base(), p.height(), l.Keep(), r.Number, r.BFT,
		r.IsOrderer(p.key.Public()), r.Threshold, len(r.Orderers), p.hasForgot.Load())
}
