package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/api"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination"
	"grapevine/dissemination/arrival"
	"grapevine/internal/api/gateway"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/outcomes"
	"grapevine/internal/app/statesync"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/machine/signer"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// Node is one peer of a network.
type Node struct {
	view // the ledger, the host and the key, which the parts share
	cfg  Config

	// The path of a transaction.
	api       *api.Server // nil: this node has no API
	intake    *dissemination.Intake
	pool      *mempool.Pool
	driver    *dissemination.Driver
	orderer   Orderer            // signs nothing unless isOrderer is true
	consensus ordering.Consensus // the orderer's part in a consensus of several; nil if Config.Orderer is set

	// The application.
	app        *execution.Runner  // nil: this node has no application
	comparison *stateComparison   // nil if app is
	snapshots  *statesync.Keeper  // nil without an application or a data directory
	prover     *outcomes.Prover   // also without an application
	gateway    *gateway.Gateway   // nil: this node has none
	exchange   *exchange.Exchange // also without an application
	shares     shares
	pressure   backPressure

	// Pruning.
	keep      chan ledger.Keep // passes changes of Config.Keep to pruneLedger
	delivered atomic.Uint64    // height of the last block that OnBlock has had

	// Readiness.
	disk    *diskwatch.Watch // nil: this node has no data directory
	monitor *ordererMonitor
	catchup catchupWatch          // a value, since the pool asks it before the driver is open
	halted  atomic.Pointer[error] // the reason why this node appends no more blocks; nil: it appends blocks

	// What clients and embedders can watch.
	accepted        acceptedBlocks
	events          *api.Events
	tagChanges      *tagChanges
	arrivals        *api.Arrivals // of blocks at this node, and while arrivalsWatched also at other peers
	arrivalsWatched atomic.Bool   // at least one client streams arrivals

	// The log and the metrics.
	names             atomic.Pointer[p2p.Host]         // host, for the log, which may be used before the host is open
	metrics           *prometheus.Registry             // this node's metrics only
	overload          overload                         // for the bottleneck
	apiRefusals       *prometheus.CounterVec           // by Connect's code
	certificateExpiry atomic.Pointer[func() time.Time] // for the metrics, which exist before the API; nil: it has none

	// The start and the end.
	missingAtStart  []string           // files that the data directory did not have before this start
	startedOrClosed atomic.Bool        // Run or Close was called
	isCurrent       atomic.Bool        // the last result of hasCurrentRules
	running         atomic.Bool        // all parts are running
	cancelRun       context.CancelFunc // ends Run
	runContext      context.Context    // cancelled by cancelRun
	closers         []func() error     // close the opened parts; called in reverse order
	joinedAt        time.Time          // the time of this start if it is the first one; otherwise zero
	closed          chan struct{}      // closed when all parts are closed
}

// New creates a node, and opens its data directory and its sockets. The caller must call Run or Close afterwards.
func New(cfg Config) (_ *Node, err error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if !signer.Key(cfg.Key).CanSign() {
		return nil, errors.New("the home has only the public key: run it with peer start, which signs through ssh-agent")
	}

	n := &Node{
		cfg:        cfg,
		accepted:   acceptedBlocks{byHeight: map[uint64]arrival.Accepted{}},
		events:     api.NewEvents(),
		arrivals:   api.NewArrivals(),
		metrics:    prometheus.NewRegistry(),
		closed:     make(chan struct{}),
		keep:       make(chan ledger.Keep),
		tagChanges: newTagChanges(cfg.OnTags),
	}
	n.cfg.Logger = slog.New(namingHandler{cfg.Logger.Handler(), n.nameOf})
	n.view = view{key: cfg.Key.Public(), customOrderer: cfg.Orderer != nil, started: time.Now(), log: n.cfg.Logger}
	n.runContext, n.cancelRun = context.WithCancel(context.Background())
	n.cfg.Seed = cmp.Or(cfg.Seed, rand.Uint64())

	// After a failure, close what is open. A first start also removes the files that it has created.
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close(), n.removeCreated())
		}
	}()
	if err := inOrder(n.watchDisk, n.openParts, n.openAPI, n.writeOwner); err != nil {
		return nil, err
	}
	return n, nil
}

// openParts opens all that the API needs. Meanwhile the API's address answers health checks.
func (n *Node) openParts() error {
	stop, err := n.answerWhileStarting()
	if err != nil {
		return err
	}
	defer stop()

	// A part gets the earlier ones as values. It reaches later ones through closures, which read the node's field when
	// they are called.
	return inOrder(
		n.openDir,
		n.openLedger,
		n.openApp,
		n.openPool,
		n.openHost,
		n.openDriver,
		func() error { return openExchange(n) },
		func() error { return openSnapshots(n) },
		func() error { return openOutcomes(n) },
		func() error { return makeRoom(n) },
		n.openOrderer,
		n.openGateway,
		n.addMetrics,
	)
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) openLedger() error {
	cfg := ledger.Config{
		Dir:     n.path(ledgerDir),
		Memory:  n.cfg.Memory,
		Genesis: n.cfg.Genesis,
		Start:   n.cfg.initialState(),
		Logger:  n.cfg.Logger,
	}

	// With Keep, the ledger may delete blocks to make room while it opens. An application may still need them.
	mayNeedOldBlocks := n.cfg.OnBlock != nil || n.hasHadApp()
	if !mayNeedOldBlocks {
		cfg.Keep = n.cfg.Keep
	}
	cfg.MayBeFull = n.cfg.App != nil // see makeRoom

	l, err := n.openBranch(cfg)
	if err != nil {
		return err
	}
	n.ledger = l
	l.SetKeep(n.cfg.Keep)
	n.closers = append(n.closers, l.Close)

	// The directory of a ledger on its own volume stays when its files are deleted.
	if err := errors.Join(n.disk.Pin(ledgerDir), n.disk.Pin(filepath.Join(ledgerDir, homefile.LedgerLock))); err != nil {
		return err
	}

	from := n.cfg.OnBlockFrom
	lacksFirstBlock := n.cfg.OnBlock != nil && from > 0 && from < l.Base()
	if lacksFirstBlock {
		return fmt.Errorf("node: Config.OnBlockFrom is %d, and this ledger begins at height %d: "+
			"restore the application's state at that height by other means, and begin there", from, l.Base())
	}
	return nil
}

// checkConfig validates a configuration transaction or a marker for the pool. It returns mempool.ErrEarly for a change
// of rules that the ledger has not reached yet, so that the pool keeps a journalled change while the node rebuilds its
// ledger from other peers.
func (n *Node) checkConfig(t *block.Tx) error {
	state := n.ledger.State()
	err := state.CheckConfig(t, time.Now())
	if err == nil || t.Kind != block.KindConfig {
		return err
	}

	signed, _ := chain.DecodeSignedChange(t.Payload) // a malformed change is refused with err
	amendsLaterRules := signed != nil && signed.Change.Rules > state.Rules().Number
	if amendsLaterRules {
		return fmt.Errorf("%w: %w", mempool.ErrEarly, err)
	}
	return err
}

func (n *Node) openPool() error {
	isCaughtUp := func() bool {
		return n.isCurrent.Load() && !n.driver.Progress().Behind
	}

	p, err := mempool.Open(mempool.Config{
		Genesis:        n.cfg.Genesis.ID(),
		CurrentLimits:  func() block.Limits { return n.rules().Limits },
		CurrentWriters: func() mempool.Writers { return n.rules() },
		CurrentMaxGas:  func() uint64 { return n.rules().MaxBlockGas },
		TipTime:        func() time.Time { return time.Unix(0, n.ledger.Tip().TimeNano) },
		TipHeight:      func() uint64 { return n.ledger.Tip().Height },
		CaughtUp:       isCaughtUp,
		CheckConfig:    n.checkConfig,
		Unsent:         func() int { return n.driver.UnsentToOrderers() },
		Height:         n.ledger.Tip().Height,
		Journal:        n.path(journalDir),
		DiskRoom:       reserve{&n.view, n.cfg.Dir}.roomForTxs,
		MemoryLimit:    n.cfg.MemoryLimit,
		MaxTxs:         n.cfg.PoolMaxTxs,
		MaxBytes:       n.cfg.PoolMaxBytes,
		MaxPerSender:   n.cfg.PoolMaxPerSender,
		Committed:      n.ledger.HasTx,
		TxCommitted:    n.ledger.Committed,
		Logger:         n.cfg.Logger,
	})
	if err != nil {
		return err
	}

	n.pool = p
	n.closers = append(n.closers, p.Close)
	return n.disk.Pin(journalDir)
}

func (n *Node) openHost() error {
	h, err := p2p.Listen(p2p.Config{
		Key:          n.cfg.Key,
		Network:      n.cfg.network(n.ledger.State),
		Listen:       n.cfg.Listen,
		Advertise:    n.cfg.Advertise,
		Bootstrap:    n.cfg.Bootstrap,
		MDNS:         n.cfg.MDNS,
		ListenPacket: n.cfg.ListenPacket,
		SourceIP:     n.cfg.SourceIP,
		Software:     n.cfg.Software,
		Status:       func() (tip, base uint64) { return n.ledger.Tip().Height, n.ledger.Base() },
		Describe:     n.fillMemberInfo,
		Dir:          n.cfg.Dir,
		MaxMembers:   n.cfg.MaxMembers,
		Neighbours:   n.cfg.Neighbours,
		MemoryLimit:  n.cfg.MemoryLimit,
		Validate: func(ctx context.Context, from wire.PeerID, data []byte) p2p.Verdict {
			return n.driver.Validate(ctx, from, data)
		},
		Tags:       n.cfg.Tags,
		OnTags:     n.tagChanges.add,
		OnEvent:    n.onEvent,
		OnDropped:  n.cfg.OnDropped,
		Logger:     n.cfg.Logger,
		Registerer: n.metrics,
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
	// With the stored evidence, the node stays halted after a restart.
	var evidence *chain.Evidence
	var storeEvidence func([]byte) error
	if path := n.path(homefile.Evidence); path != "" {
		stored, isSettled, err := readEvidence(path, n.ledger.State())
		switch {
		case err != nil && isSettled:
			return err
		case err != nil: // the ledger was lost, or the operator has left its branch: other peers have the evidence too
			n.cfg.Logger.Info("the evidence against an orderer is ignored, since the ledger ends below it", "file", path)
		}
		evidence = stored
		storeEvidence = func(proof []byte) error { return ordering.WriteEvidence(path, proof) }
	}

	protocol := n.cfg.Protocol
	protocol.FullMeshMax = cmp.Or(2*n.cfg.Neighbours, wire.FullMeshMax)
	n.joinedAt = joinedAt(n.cfg.Dir, n.view.started)
	n.driver = dissemination.New(dissemination.Config{
		JoinedAt:  n.joinedAt,
		Self:      n.host.ID(),
		Key:       n.cfg.Key,
		Ledger:    n.ledger,
		Pool:      n.pool,
		Host:      n.host,
		Protocol:  protocol,
		GossipTxs: n.cfg.GossipTxs,
		LogGossip: n.cfg.LogGossip,
		Seed:      n.cfg.Seed,

		OnAccepted:   n.onAccepted,
		OnRules:      func(*chain.Rules) { n.host.RulesChanged() },
		OnReported:   n.onReported,
		OnHalted:     n.onHalted,
		KeepEvidence: storeEvidence,
		Evidence:     evidence,
		OnOrdering:   n.onOrdering,
		Trust:        n.cfg.Trust,
		MaxSnapshot:  n.cfg.maxSnapshot(),
		Logger:       n.cfg.Logger,
		Registerer:   n.metrics,
	})

	n.catchup = catchupWatch{trusted: n.cfg.Trust.Height, isOff: protocol.NoCatchup, view: &n.view, driver: n.driver, disk: n.disk}
	n.pressure = backPressure{view: &n.view, pool: n.pool}
	n.intake = &dissemination.Intake{Ledger: n.ledger, Pool: n.pool, Driver: n.driver, Check: n.cfg.CheckTx}
	if n.app != nil {
		n.app.Pooled(n.pool.LocalPlain())
	}
	return nil
}

func (n *Node) openAPI() error {
	if n.cfg.API == "" {
		return nil
	}

	s, err := api.Listen(api.Config{
		Listen:     n.cfg.API,
		Public:     n.cfg.APIPublic,
		Hosts:      n.cfg.APIHosts,
		Dir:        n.cfg.Dir,
		OpenPrune:  n.cfg.APIOpenPrune,
		Restricted: n.cfg.APIRestricted,
		Access:     n.cfg.APIAccess,
		OnRefusal:  func(code string) { n.apiRefusals.WithLabelValues(code).Inc() },
		OnOverload: n.overload.note,

		MemoryLimit: n.cfg.MemoryLimit,

		Genesis: n.cfg.Genesis,
		Ledger:  n.ledger,
		Pool:    n.pool,
		Submit:  n.submitForClient,

		Status:          n.status,
		Members:         n.members,
		Member:          n.memberDetails,
		Network:         n.network,
		Facts:           n.accepted.at,
		Tell:            n.broadcast,
		SetTags:         n.setTagsForClient,
		StepDown:        n.StepDown,
		Events:          n.events,
		Arrivals:        n.arrivals,
		Observe:         n.watchArrivals,
		TrackTxs:        n.driver.WatchTxs,
		App:             n.appForAPI(),
		ProveState:      n.prover.ProveState,
		ProveResult:     n.prover.ProveResult,
		Recovery:        n,
		Prune:           n.PruneNow,
		Ready:           n.Ready,
		Note:            n.DegradedReason,
		TestConnections: n.TestConnections,

		Gatherer: n.cfg.Registry,
		Logger:   n.cfg.Logger,
	})
	if err != nil {
		return err
	}

	n.api = s
	n.certificateExpiry.Store(new(s.CertificateExpiry))
	n.closers = append(n.closers, s.Close)
	return nil
}
