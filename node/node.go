package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"grapevine/api"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination"
	"grapevine/dissemination/arrival"
	"grapevine/internal/api/gateway"
	"grapevine/internal/app/execution"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/logline"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// Node is one peer of a network.
type Node struct {
	view
	cfg        Config
	disk       *diskwatch.Watch // nil: this node has no data directory
	pool       *mempool.Pool
	driver     *dissemination.Driver
	intake     *dissemination.Intake
	orderer    Orderer            // signs nothing unless isOrderer is true
	consensus  ordering.Consensus // the orderer's part in a consensus of several; nil if Config.Orderer is set
	monitor    *ordererMonitor
	catchup    catchupWatch      // a value, since the pool asks it before the driver is open
	api        *api.Server       // nil: this node has no API
	app        *execution.Runner // nil: this node has no application
	comparison *stateComparison  // nil if app is
	gateway    *gateway.Gateway  // nil: this node has none
	shares     shares
	pressure   backPressure
	accepted   acceptedBlocks
	events     *api.Events
	tagChanges *tagChanges
	// arrivals has the arrivals of blocks at this node. While clients stream arrivals, it also has the arrivals at other
	// peers.
	arrivals          *api.Arrivals
	keep              chan ledger.Keep                 // passes changes of Config.Keep to pruneLedger
	delivered         atomic.Uint64                    // height of the last block that OnBlock has had
	halted            atomic.Pointer[error]            // the reason why this node appends no more blocks; nil: it appends blocks
	names             atomic.Pointer[p2p.Host]         // host, for the log, which other goroutines may use before the host is open
	running           atomic.Bool                      // all parts are running
	arrivalsWatched   atomic.Bool                      // at least one client streams arrivals
	closers           []func() error                   // close the opened parts; called in reverse order
	metrics           *prometheus.Registry             // this node's metrics only
	apiRefusals       *prometheus.CounterVec           // by Connect's code
	certificateExpiry atomic.Pointer[func() time.Time] // for the metrics, which exist before the API; nil: it has none
	startedOrClosed   atomic.Bool                      // Run or Close was called
	cancelRun         context.CancelFunc               // ends Run
	runContext        context.Context                  // cancelled by cancelRun
	closed            chan struct{}                    // closed when all parts are closed
	missingAtStart    []string                         // files that the data directory did not have before this start
}

// New creates a node, and opens its data directory and its sockets. The caller must call Run or Close afterwards.
func New(cfg Config) (_ *Node, err error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, accepted: acceptedBlocks{byHeight: map[uint64]arrival.Accepted{}}, events: api.NewEvents(), arrivals: api.NewArrivals(),
		metrics: prometheus.NewRegistry(), closed: make(chan struct{}), keep: make(chan ledger.Keep), tagChanges: newTagChanges(cfg.OnTags),
	}
	n.cfg.Logger = slog.New(namingHandler{cfg.Logger.Handler(), n.nameOf})
	n.view = view{key: cfg.Key.Public(), customOrderer: cfg.Orderer != nil, started: time.Now(), log: n.cfg.Logger}
	n.runContext, n.cancelRun = context.WithCancel(context.Background())
	n.cfg.Seed = cmp.Or(cfg.Seed, rand.Uint64())
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close(), n.removeCreated())
		}
	}()
	for _, open := range []func() error{n.watchDisk, n.openParts, n.openAPI, n.writeOwner} {
		if err := open(); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// openParts opens all that the API needs.
func (n *Node) openParts() error {
	stop, err := n.answerWhileStarting()
	if err != nil {
		return err
	}
	defer stop()
	for _, open := range []func() error{n.openDir, n.openLedger, n.openApp, n.openPool, n.openHost, n.openDriver, n.openOrderer, n.openGateway, n.addMetrics} {
		if err := open(); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) openLedger() error {
	cfg := ledger.Config{Dir: n.path(ledgerDir), Memory: n.cfg.Memory, Genesis: n.cfg.Genesis, Start: n.cfg.initialState(), Logger: n.cfg.Logger}
	if n.cfg.OnBlock == nil && !n.hasResults() { // otherwise the application may need blocks that Keep does not keep
		cfg.Keep = n.cfg.Keep
	}
	l, err := n.openBranch(cfg)
	if err != nil {
		return err
	}
	n.ledger = l
	l.SetKeep(n.cfg.Keep)
	n.closers = append(n.closers, l.Close)
	if from := n.cfg.OnBlockFrom; n.cfg.OnBlock != nil && from > 0 && from < l.Base() {
		return fmt.Errorf("node: Config.OnBlockFrom is %d, and this ledger begins at height %d: restore the application's state at that height by other means, and begin there", from, l.Base())
	}
	return nil
}

// checkConfig validates a configuration transaction or a marker for the pool. It returns mempool.ErrEarly for a change of rules that the
// ledger has not reached yet, so that the pool keeps a journalled change while the node rebuilds its ledger from other peers.
func (n *Node) checkConfig(t *block.Tx) error {
	state := n.ledger.State()
	err := state.CheckConfig(t, time.Now())
	if err != nil && t.Kind == block.KindConfig {
		if c, _ := chain.DecodeSignedChange(t.Payload); c != nil && c.Change.Rules > state.Rules().Number {
			return fmt.Errorf("%w: %w", mempool.ErrEarly, err)
		}
	}
	return err
}

func (n *Node) openPool() error {
	p, err := mempool.Open(mempool.Config{
		Genesis:        n.cfg.Genesis.ID(),
		CurrentLimits:  func() block.Limits { return n.rules().Limits },
		CurrentWriters: func() mempool.Writers { return n.rules() },
		CurrentMaxGas:  func() uint64 { return n.rules().MaxBlockGas },
		TipTime:        func() time.Time { return time.Unix(0, n.ledger.Tip().TimeNano) },
		TipHeight:      func() uint64 { return n.ledger.Tip().Height },
		CaughtUp:       func() bool { return n.catchup.caughtUp.Load() && n.driver.Progress().Claimed <= n.ledger.Tip().Height },
		CheckConfig:    n.checkConfig,
		Unsent:         func() int { return n.driver.UnsentToOrderers() },
		Height:         n.ledger.Tip().Height,
		Journal:        n.path(journalDir),
		MaxTxs:         n.cfg.PoolMaxTxs,
		MaxBytes:       n.cfg.PoolMaxBytes,
		MaxPerSender:   n.cfg.PoolMaxPerSender,
		TxCommitted:    n.ledger.Committed,
		Logger:         n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	n.pool = p
	n.closers = append(n.closers, p.Close)
	return nil
}

func (n *Node) openHost() error {
	h, err := p2p.Listen(p2p.Config{
		Key: n.cfg.Key, Network: n.cfg.network(n.ledger.State),
		Listen: n.cfg.Listen, Advertise: n.cfg.Advertise, Bootstrap: n.cfg.Bootstrap, MDNS: n.cfg.MDNS,
		ListenPacket: n.cfg.ListenPacket, SourceIP: n.cfg.SourceIP,
		Software: n.cfg.Software,
		Status:   func() (tip, base uint64) { return n.ledger.Tip().Height, n.ledger.Base() },
		Describe: n.fillMemberInfo, Dir: n.cfg.Dir, MaxMembers: n.cfg.MaxMembers, Neighbours: n.cfg.Neighbours,
		Validate: func(ctx context.Context, from wire.PeerID, data []byte) p2p.Verdict {
			return n.driver.Validate(ctx, from, data)
		},
		Tags: n.cfg.Tags, OnTags: n.tagChanges.add,
		OnEvent: n.onEvent, OnDropped: n.cfg.OnDropped, Logger: n.cfg.Logger, Registerer: n.metrics,
	})
	if err != nil {
		return err
	}
	n.host = h
	n.names.Store(h)
	n.closers = append(n.closers, h.Close)
	return nil
}

// openDriver loads stored evidence against the orderer, and creates the dissemination driver and the intake.
func (n *Node) openDriver() error {
	var evidence *chain.Evidence
	var storeEvidence func([]byte) error
	if path := n.path(homefile.Evidence); path != "" { // with the stored evidence, the node stays halted after a restart
		stored, isSettled, err := readEvidence(path, n.ledger.State())
		switch {
		case err != nil && isSettled:
			return err
		case err != nil: // the ledger was lost, or the operator has left its branch: other peers have the evidence too
			n.cfg.Logger.Info("the evidence against an orderer is ignored, since the ledger ends below it", "file", path)
		}
		evidence, storeEvidence = stored, func(proof []byte) error { return ordering.WriteEvidence(path, proof) }
	}
	protocol := n.cfg.Protocol
	protocol.FullMeshMax = cmp.Or(2*n.cfg.Neighbours, wire.FullMeshMax)
	n.driver = dissemination.New(dissemination.Config{
		Self: n.host.ID(), Ledger: n.ledger, Pool: n.pool, Host: n.host,
		Protocol: protocol, GossipTxs: n.cfg.GossipTxs, Seed: n.cfg.Seed,
		OnAccepted: n.onAccepted, OnRules: func(*chain.Rules) { n.host.RulesChanged() }, OnReported: n.onReported,
		OnHalted: n.onHalted, KeepEvidence: storeEvidence, Evidence: evidence, OnOrdering: n.onOrdering, Trust: n.cfg.Trust, MaxSnapshot: n.cfg.maxSnapshot(),
		Logger: n.cfg.Logger, Registerer: n.metrics,
	})
	n.catchup = catchupWatch{trusted: n.cfg.Trust.Height, view: &n.view, driver: n.driver}
	n.pressure = backPressure{view: &n.view, pool: n.pool}
	n.intake = &dissemination.Intake{Ledger: n.ledger, Pool: n.pool, Driver: n.driver, Check: n.cfg.CheckTx}
	if n.app != nil {
		n.app.Pooled(n.pool.Local())
	}
	return nil
}

func (n *Node) openAPI() error {
	if n.cfg.API == "" {
		return nil
	}
	s, err := api.Listen(api.Config{
		Listen: n.cfg.API, Public: n.cfg.APIPublic, Hosts: n.cfg.APIHosts,
		Dir: n.cfg.Dir, OpenPrune: n.cfg.APIOpenPrune, Restricted: n.cfg.APIRestricted,
		Access: n.cfg.APIAccess, OnRefusal: func(code string) { n.apiRefusals.WithLabelValues(code).Inc() },
		Genesis: n.cfg.Genesis, Ledger: n.ledger, Pool: n.pool, Submit: n.submitForClient,
		Status: n.status, Members: n.members, Member: n.memberDetails, Network: n.network, Facts: n.accepted.at,
		Tell: n.broadcast, SetTags: n.setTagsForClient, StepDown: n.StepDown, Events: n.events,
		Arrivals: n.arrivals, Observe: n.watchArrivals, TrackTxs: n.driver.WatchTxs,
		App: n.appForAPI(), Recovery: n, Prune: n.PruneNow, Ready: n.Ready, Note: n.DegradedReason,
		TestConnections: n.TestConnections,
		Gatherer:        n.cfg.Registry, Logger: n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	n.api = s
	n.certificateExpiry.Store(new(s.CertificateExpiry))
	n.closers = append(n.closers, s.Close)
	return nil
}

// Close stops the node, and returns when all parts are closed. If the node is running, Close has the same effect as
// the end of Run's context, and Run returns the errors. Functions in Config must not call Close, since Close waits
// for them.
func (n *Node) Close() error {
	if n.startedOrClosed.Swap(true) {
		n.cancelRun()
		<-n.closed
		return nil
	}
	defer close(n.closed)
	return n.close()
}

// close closes what New has opened, in reverse order.
func (n *Node) close() (err error) {
	for i := len(n.closers) - 1; i >= 0; i-- {
		err = errors.Join(err, n.closers[i]())
	}
	return err
}

// errStopped is the error of a part that ends without a failure. An error is necessary because an errgroup.Group ends all
// other parts only after an error.
var errStopped = errors.New("stopped")

// ErrAlreadyRun means that Run or Close was called before. A node can run only once.
var ErrAlreadyRun = errors.New("the node has run or is closed: make another with New")

// Run runs the node until ctx is done or a part fails. It closes all parts before it returns. If ctx is done, Run returns
// nil. Before that it refuses submissions, and waits up to 0.6 s until the transactions that it has acknowledged are in blocks.
func (n *Node) Run(ctx context.Context) error {
	if n.startedOrClosed.Swap(true) {
		return ErrAlreadyRun
	}
	defer close(n.closed)
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := ctx.Done()
	g, ctx := errgroup.WithContext(running)
	g.Go(func() error {
		select {
		case <-stop:
		case <-n.runContext.Done(): // by Close
		case <-ctx.Done(): // a part has failed
			return nil
		}
		n.leave(ctx)
		cancel()
		return nil
	})
	part := func(name string, run func(context.Context) error) {
		g.Go(func() error {
			err := run(ctx)
			if errors.Is(err, dissemination.ErrStopped) { // the dissemination part has failed: wait until it returns the cause
				<-ctx.Done()
			}
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return errStopped
		})
	}
	n.startParts(part)
	n.running.Store(true)
	n.cfg.Logger.Info(logline.NodeStarted, "peer", n.host.ID(), "network", n.cfg.Genesis.ChainID, "genesis", n.cfg.Genesis.ID(),
		"height", n.ledger.Tip().Height, "orderer", n.isOrderer(), "mode", n.cfg.Protocol.Fresh.Mode, "addrs", n.host.Addrs(), "api", n.APIAddr())
	if !n.host.HasPeersToDial() && !n.isOrderer() {
		n.cfg.Logger.Warn("no bootstrap peers: this peer connects to no other peer by itself, and is alone until another peer connects to it; set the address of a peer with --bootstrap, or use --mdns if other peers are on the same link")
	}
	err := g.Wait()
	n.running.Store(false)
	if errors.Is(err, errStopped) {
		err = nil
	} else { // logged before closing, which may cause more errors
		n.cfg.Logger.Error("node fails, and ends", "err", err)
	}
	err = errors.Join(err, n.driver.EvidenceErr(), n.close())
	n.cfg.Logger.Info("node stopped", "height", n.ledger.Tip().Height, "err", err)
	return err
}

// startParts calls part for each goroutine of the node.
func (n *Node) startParts(part func(name string, run func(context.Context) error)) {
	part("network", func(ctx context.Context) error { return n.host.Run(ctx, n.driver) })
	part("dissemination", n.driver.Run)
	part("census", n.updateMembers)
	part("catch-up", func(ctx context.Context) error { return n.catchup.run(ctx, n.pool.DropNonWriters) }) // no block does that on an idle network
	part("journal", n.pool.RetryJournal)
	part("pruning", n.pruneLedger)
	if n.cfg.Dir != "" {
		part("ledger", n.awaitDamage)
	}
	if n.cfg.Orderer == nil {
		part("watch", func(ctx context.Context) error { return n.monitor.run(ctx, n.DegradedReason) })
	}
	part("ordering", func(ctx context.Context) error { return n.orderer.Run(ctx, n.driver.Propose) })
	part("idle blocks", n.submitMarkers)
	if n.api != nil {
		part("api", n.api.Run)
	}
	if n.cfg.OnEvent != nil {
		part("events", n.deliverEvents)
	}
	if n.cfg.OnTags != nil {
		part("tags", n.tagChanges.deliver)
	}
	if n.cfg.OnBlock != nil {
		part("application", n.deliverBlocks)
	}
	if n.app != nil {
		part("execution", n.app.Run)
		part("comparison", n.comparison.run)
		part("back-pressure", func(ctx context.Context) error { return n.pressure.run(ctx, n.app) })
	}
	if n.gateway != nil {
		part("gateway", n.gateway.Run)
	}
}

// The intervals of updateMembers. Member records change at most every 5 s. The first update is earlier, when GossipSub has
// a mesh, since until then the driver assumes that the neighbours are the only members.
const (
	firstMemberUpdate    = 2 * time.Second
	memberUpdateInterval = 5 * time.Second
)

// updateMembers passes the number of members and the neighbours' chains to the driver. The driver needs the number for the
// fan-out, which grows with its logarithm. It needs the chains for catch-up, which otherwise learns heights only from
// blocks, and the deletion of old blocks only from incomplete answers.
func (n *Node) updateMembers(ctx context.Context) error {
	timer := time.NewTimer(firstMemberUpdate)
	defer timer.Stop()
	for await(ctx, timer.C) {
		timer.Reset(memberUpdateInterval)
		c := n.host.Census()
		n.driver.SetMembers(c.Alive, c.Chains)
		n.driver.SetKnownMembers(n.host.KnownMembers())
		n.findNextBlock()
		if n.arrivalsWatched.Load() {
			n.updateMemberNames()
		}
	}
	return nil
}

// await waits for a value from a channel. It returns false if ctx is done first.
func await[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-ctx.Done():
		return false
	case <-c:
		return true
	}
}

// deliverBlocks calls OnBlock for each durable block, in order.
func (n *Node) deliverBlocks(ctx context.Context) error {
	for height := cmp.Or(n.cfg.OnBlockFrom, n.ledger.Base()); ; height++ {
		if ctx.Err() != nil || n.ledger.Await(ctx, height, nil) != nil {
			return nil // ctx is done
		}
		b, err := n.ledger.Block(height)
		if err != nil {
			return fmt.Errorf("delivering the block at height %d: %w", height, err)
		}
		if err := n.cfg.OnBlock(ctx, b); err != nil {
			return fmt.Errorf("the application refused the block at height %d: %w", height, err)
		}
		n.delivered.Store(height)
	}
}
