package packets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
	"grapevine/testnet/schedule"
)

// peerSet is all peers of a run: Grapevine's nodes, or the baseline's peers. The world's goroutine
// calls all methods except load.
type peerSet interface {
	// open opens a peer's sockets, for the first time or after a crash.
	open(peer int) (runner, error)
	// missingLink describes a connection that a running peer should have and lacks; "" when
	// there is none.
	missingLink() string
	// propose makes the orderer, or the leader of several orderers, propose the plan's block with a number. If there is one
	// orderer, it must be running.
	propose(number int) error
	// load submits the plan's transactions, if there are any, and returns when all are answered.
	load(ctx context.Context) error
	// hasPending says whether a peer's pool has transactions for a later block.
	hasPending(peer int) bool
	// chain returns the height and the ID of the last block in a peer's chain.
	chain(peer int) (height uint64, id block.ID)
	// leader returns the orderer that makes the blocks now. If the orderers have no leader, it returns one that runs.
	leader() int
	// lostTxs describes the acknowledged transactions that are not exactly once in the chain of the given peers. It
	// omits those that are still pending, and counts them in world.backlog.
	lostTxs(peers []int) ([]string, error)
	// duplicateBytes returns the bytes of duplicate block bodies that a peer received since its last start.
	duplicateBytes(peer int) int64
}

// runner is an open peer.
type runner interface {
	// Run runs the peer until ctx ends, and closes it.
	Run(ctx context.Context) error
	Close() error
}

// process is one run of a peer, from its start to its end.
type process struct {
	cancel   context.CancelFunc
	ended    chan error // has the result of runner.Run
	stopping bool       // the world has cancelled the run
	restart  bool       // the peer starts again when this run has ended
}

// world is a run of a plan, inside a synctest bubble. The schedule's goroutine owns it.
type world struct {
	plan           *scenario.Plan
	protocol       string
	schedule       *schedule.Schedule
	recorder       *outcome.Recorder
	txs            outcome.TxRecorder
	network        *network
	peers          peerSet
	running        []*process        // by peer; nil: the peer is down
	up             []atomic.Bool     // by peer: it runs and is not stopping
	pastDuplicates []int64           // by peer: duplicate bytes before its last start
	calls          chan func() error // functions from other goroutines, which the schedule's goroutine calls
	proposed       int               // number of blocks that were proposed, or that the orderers have to propose
	backlog        int               // see outcome.Outcome.Backlog
	dir            string            // directory for the peers' files, if there are several orderers

	// logger returns the logger for a start of a node. Only tests keep logs.
	logger func(peer int) *slog.Logger
}

const (
	// connectTimeout is how long the peers may take to connect. Normally they need seconds.
	connectTimeout = 5 * time.Minute
	// settleTime is the time between the last connection and the beginning of the run. It is
	// enough for the nodes' first estimate of the network's size, which sets their fan-out, and
	// for ten heartbeats of GossipSub.
	settleTime = 11 * time.Second
	// poll is how often the world checks whether the network has settled. The checks take no
	// virtual time.
	poll = 10 * time.Millisecond
)

// play runs the plan. It must be called in a synctest bubble. When play returns, all its goroutines have ended.
func play(plan *scenario.Plan, protocol string, peers func(*world, string) (peerSet, error), progress func(float64)) (*outcome.Outcome, error) {
	plan = plan.WithLeaders(nil)
	w, err := newWorld(plan, protocol, peers)
	if err != nil {
		return nil, err
	}
	defer w.network.sim.Close()
	if plan.Orderers > 1 {
		if w.dir, err = os.MkdirTemp("", "packets-"); err != nil {
			return nil, fmt.Errorf("making a directory for the peers' files: %w", err)
		}
		defer os.RemoveAll(w.dir)
	}
	var out *outcome.Outcome
	if err = w.connect(); err == nil {
		out, err = w.run(plan, progress)
	}
	if err = errors.Join(err, w.stop()); err != nil {
		return nil, err
	}
	return out, nil
}

// newWorld makes the network and the peers, and starts none of them.
func newWorld(plan *scenario.Plan, protocol string, peers func(*world, string) (peerSet, error)) (*world, error) {
	w := &world{
		plan: plan, protocol: protocol, network: newNetwork(plan), running: make([]*process, plan.Peers), up: make([]atomic.Bool, plan.Peers), pastDuplicates: make([]int64, plan.Peers),
		calls:  make(chan func() error, plan.Peers+1), // has room for the ends of all peers and of the load
		logger: func(int) *slog.Logger { return nil },
	}
	w.recorder = &outcome.Recorder{Numbers: map[wire.PeerID]int{}, Traffic: w.network.traffic}
	var err error
	if w.peers, err = peers(w, protocol); err != nil {
		w.network.sim.Close()
		return nil, err
	}
	return w, nil
}

// connect starts the initial peers, and waits until they are connected.
func (w *world) connect() error {
	var open []runner // the initial peers
	var first []int   // their numbers
	for i, p := range w.plan.PeerPlans {
		if p.Joins > 0 {
			continue
		}
		r, err := w.peers.open(i)
		if err != nil {
			for _, r := range open {
				err = errors.Join(err, r.Close())
			}
			return fmt.Errorf("peer %d: %w", i, err)
		}
		open, first = append(open, r), append(first, i)
	}
	synctest.Wait() // every host must be idle before the first dial
	for k, i := range first {
		w.launch(i, open[k])
	}
	began := time.Now()
	for missing := w.peers.missingLink(); missing != ""; missing = w.peers.missingLink() {
		if time.Since(began) > connectTimeout {
			return fmt.Errorf("after %v the initial peers are not connected: %s", connectTimeout, missing)
		}
		if err := w.pause(100 * time.Millisecond); err != nil {
			return err
		}
	}
	return w.pause(settleTime)
}

// pause waits for d. If a peer ends meanwhile, pause handles that and returns early.
func (w *world) pause(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case do := <-w.calls:
		return do()
	}
}

// run plays a plan on the connected network.
func (w *world) run(plan *scenario.Plan, progress func(float64)) (*outcome.Outcome, error) {
	out := outcome.New(plan, scenario.Packets, w.protocol)
	out.NoChain = w.protocol == gossipsub || w.protocol == chunked
	w.plan, w.proposed = plan, 0
	w.schedule = &schedule.Schedule{Plan: plan, World: w, Recorder: w.recorder, Calls: w.calls, Poll: poll, Progress: progress}
	if err := w.schedule.Run(context.Background(), out); err != nil {
		return nil, err
	}
	var reachable []int
	for i := range out.Peers {
		p := &out.Peers[i]
		p.Alive = plan.Reachable(i, out.End)
		p.Height, p.ID = w.peers.chain(i)
		p.DuplicateBytes = w.pastDuplicates[i] + w.peers.duplicateBytes(i)
		if p.Alive {
			reachable = append(reachable, i)
		}
	}
	out.SetStandstill(plan)
	w.txs.Fill(out, w.schedule.Began())
	var err error
	out.LostTxs, err = w.peers.lostTxs(reachable)
	out.Backlog = w.backlog
	return out, err
}

// launch runs an open peer.
func (w *world) launch(i int, r runner) {
	ctx, cancel := context.WithCancel(context.Background())
	proc := &process{cancel: cancel, ended: make(chan error, 1)}
	w.running[i] = proc
	w.up[i].Store(true)
	go func() {
		proc.ended <- r.Run(ctx)
		w.calls <- func() error { return w.ended(i) }
	}()
}

// ended handles the end of a peer's run, and starts the peer again if a restart is due. An end
// that the world did not cause is an error.
func (w *world) ended(i int) error {
	proc := w.running[i]
	w.running[i] = nil
	w.up[i].Store(false)
	proc.cancel()
	if err := <-proc.ended; err != nil {
		return fmt.Errorf("peer %d ended: %w", i, err)
	}
	if !proc.stopping {
		return fmt.Errorf("peer %d exited by itself", i)
	}
	if proc.restart {
		return w.start(i)
	}
	return nil
}

// start starts a peer: now, or as soon as its last run has ended.
func (w *world) start(i int) error {
	if proc := w.running[i]; proc != nil {
		proc.restart = true
		return nil
	}
	w.pastDuplicates[i] += w.peers.duplicateBytes(i)
	r, err := w.peers.open(i)
	if err != nil {
		return fmt.Errorf("peer %d: %w", i, err)
	}
	synctest.Wait()
	w.launch(i, r)
	return nil
}

// end cancels a peer's run, and does not wait for its end.
func (w *world) end(i int) {
	w.up[i].Store(false)
	if proc := w.running[i]; proc != nil {
		proc.stopping, proc.restart = true, false
		proc.cancel()
	}
}

// Apply implements schedule.World.
func (w *world) Apply(_ context.Context, e scenario.Event) error {
	if e.Kind == scenario.Propose {
		if proc := w.running[0]; w.plan.Orderers == 1 && (proc == nil || proc.stopping) {
			return nil // a crashed orderer proposes nothing
		}
		if w.plan.Orderers > 1 {
			w.recorder.Proposed(time.Now())
		}
		w.proposed++
		return w.peers.propose(e.Block)
	}
	for _, i := range e.Peers {
		port := w.network.ports[i]
		switch e.Kind {
		case scenario.Partition:
			port.partition.Store(int32(e.Fault + 1))
		case scenario.Heal:
			port.partition.Store(0)
		case scenario.Kill: // the port drops all packets first, so that no connection is closed
			port.kill()
			w.end(i)
		case scenario.Start:
			if err := w.start(i); err != nil {
				return err
			}
		case scenario.FailLink, scenario.MendLink:
			w.network.linksAt.Store(int64(e.At))
		case scenario.SetLoss:
			port.setLoss(e.Loss)
		case scenario.SetRate:
			port.setRate(e.Rate)
		case scenario.SetDelay:
			port.extraDelay.Store(int64(e.Delay))
		}
	}
	return nil
}

// Leader implements schedule.World.
func (w *world) Leader(context.Context) (int, error) { return w.peers.leader(), nil }

// Load implements schedule.World.
func (w *world) Load(ctx context.Context) error { return w.peers.load(ctx) }

// Traffic implements schedule.World.
func (w *world) Traffic(context.Context) ([]outcome.Traffic, error) { return w.network.traffic(), nil }

// Settled implements schedule.World.
func (w *world) Settled(context.Context) bool {
	blocks, tip := w.recorder.Tip()
	if canPropose := w.running[0] != nil || w.plan.Orderers > 1; canPropose && blocks < w.proposed {
		return false
	}
	for i := range w.plan.Peers {
		if !w.plan.Reachable(i, w.schedule.Now()) {
			continue
		}
		if h, _ := w.peers.chain(i); h < tip || w.peers.hasPending(i) {
			return false
		}
	}
	return true
}

// stop ends all peers, and waits until they and the load have ended.
func (w *world) stop() error {
	for i := range w.running {
		w.end(i)
	}
	var err error
	for slices.ContainsFunc(w.running, func(proc *process) bool { return proc != nil }) {
		err = errors.Join(err, (<-w.calls)())
	}
	if w.schedule != nil {
		w.schedule.Wait()
	}
	return err
}
