// Package processes is the world of real peers: it plays a scenario with processes on this
// machine, a network of package local, and ends all of them.
//
// This package is for people who test networks or study gossip protocols.
//
//	scenario.Plan ──▶ Run ── kill, start ──▶ processes ◀── transactions ── load
//	                   │ (when due, by          │ API: heights, metrics
//	outcome.Outcome ◀──┤  schedule.Schedule)    │ logs: the blocks' arrivals
//	                   └── finish ◀─────────────┘
//
// How this world runs a scenario:
//
//   - When a planned block is due, one request submits its transactions to the orderer. The
//     orderer's block_max_txs is the number of these transactions. The orderer cuts the block
//     after a third of block_timeout, 100 ms; by then gossip has brought the transactions to
//     all pools. So the scenario's warm is ignored: pools are always nearly warm.
//   - If there are several orderers, the request goes to their leader. The next planned block's
//     transactions are submitted only after the block: otherwise a new leader would put the
//     transactions of several planned blocks into one block.
//   - Run ignores links, classes and regions, and refuses faults that need links. WithLinks emulates them.
//   - A crash is SIGKILL. A peer counts as running from the start of its process, so its
//     latencies include its start-up time.
//   - The peers measure the latencies of blocks. All of them read the same machine's clock.
//   - A user's transaction counts as durable at a peer when the peer's API has streamed its block.
//   - Traffic is what the peers' metrics count: the bytes of frames and of GossipSub's
//     messages, with 5 % added for QUIC's overhead. The gossip of transactions is included.
//     Counting begins just before the first block's transactions are submitted, and ends a
//     second after the network has settled. A peer's metrics are read just before it is
//     killed, so its last bytes are missing.
//
// Two runs with the same seed have the same plan and different timings: the seed does not
// control processes and disks.
package processes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/p2p/emulation"
	"grapevine/testnet/local"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
	"grapevine/testnet/schedule"
	"grapevine/testnet/traffic"
)

// world is a run of a scenario. The schedule's goroutine owns it.
type world struct {
	plan        *scenario.Plan
	schedule    *schedule.Schedule
	net         *local.Session
	peers       []traffic.Peer
	running     []*local.Started  // by peer; nil: the peer is down
	pastTraffic []outcome.Traffic // by peer: the traffic before its last crash
	due         chan int          // numbers of the blocks whose transactions are due for submission
	out         *outcome.Outcome
	txs         outcome.TxRecorder
	dir         emulation.Dir
	links       *links // nil: the peers are on plain loopback

	mu           sync.Mutex
	acknowledged []block.ID // guarded by mu; transactions
}

const (
	// ahead is how long before the first block, or transaction, the counting of traffic
	// begins: long enough to read all peers' metrics.
	ahead = 500 * time.Millisecond
	// poll is how often the peers are asked whether the network has settled.
	poll = 100 * time.Millisecond
	// stopPatience is how long the peers may take to stop gracefully: enough for twenty
	// peers on two cores.
	stopPatience = 20 * time.Second
)

// Run plays the plan with one protocol and real peer processes. It makes their network in cfg.Dir,
// which must not hold a testnet. The plan sets the number of peers and their settings. Run calls
// progress, unless it is nil, with the share done, 0…1. When Run returns, all processes have ended;
// their logs and ledgers remain.
func Run(ctx context.Context, cfg local.Config, plan *scenario.Plan, protocol string, progress func(float64)) (*outcome.Outcome, error) {
	return run(ctx, cfg, plan, protocol, progress, nil)
}

// WithLinks is this world with the plan's links and their faults. The peers then use only QUIC. Each link has drop-tail queues, of
// 100 ms unless the plan sets their length. The links end with the run.
type WithLinks struct {
	// Warn, unless it is nil, is called after a run during which the machine could not keep up with the links.
	Warn func(message string)
}

// Run is the function Run with links.
func (l WithLinks) Run(ctx context.Context, cfg local.Config, plan *scenario.Plan, protocol string,
	progress func(float64),
) (*outcome.Outcome, error) {
	return run(ctx, cfg, plan, protocol, progress, &l)
}

// Check refuses a plan that this world cannot play, even with links.
func (WithLinks) Check(plan *scenario.Plan) error { return check(plan, true) }

// run plays a plan, on plain loopback if with is nil.
func run(ctx context.Context, cfg local.Config, plan *scenario.Plan, protocol string,
	progress func(float64), with *WithLinks,
) (_ *outcome.Outcome, err error) {
	if err := check(plan, with != nil); err != nil {
		return nil, err
	}
	w, err := newWorld(cfg, plan, protocol, progress)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.close(err == nil)) }()

	if with != nil {
		if err := w.createLinks(ctx); err != nil {
			return nil, err
		}
		defer w.warnOfLateness(with.Warn)
	}
	if err := w.connect(ctx); err != nil {
		return nil, err
	}
	defer w.watchLedgers(ctx)()
	if err := w.schedule.Run(ctx, w.out); err != nil {
		return nil, err
	}
	return w.out, w.finish(ctx)
}

func newWorld(cfg local.Config, plan *scenario.Plan, protocol string, progress func(float64)) (*world, error) {
	plan = plan.WithLeaders(nil)
	cfg.Peers, cfg.Orderers, cfg.Settings = plan.Peers, plan.Orderers, settings(plan)
	cfg.Ordering = plan.OrderingType()
	cfg.MinBlockInterval = cmp.Or(plan.Settings.MinBlockInterval.D(), cfg.MinBlockInterval)
	cfg.Own = func(peer int) map[string]string {
		return map[string]string{"seed": fmt.Sprint(plan.Random("node", uint64(peer)).Int64())}
	}
	net, err := local.Begin(cfg)
	if err != nil {
		return nil, err
	}
	ends := plan.Peers // the maximum number of processes that end in a run
	for _, e := range plan.Events {
		ends += max(1, len(e.Peers)) // a fault of the leader has no peer yet
	}
	w := &world{
		plan: plan, net: net, dir: emulation.Dir(cfg.Dir), running: make([]*local.Started, plan.Peers), pastTraffic: make([]outcome.Traffic, plan.Peers),
		due: make(chan int, len(plan.Events)), out: outcome.New(plan, scenario.Processes, protocol),
	}
	w.out.Sampled = true
	w.schedule = &schedule.Schedule{
		Plan: plan, World: w, Recorder: &outcome.Recorder{}, Calls: make(chan func() error, ends+1), Poll: poll, Lead: ahead, Progress: progress,
	}
	for _, p := range net.Peers {
		w.peers = append(w.peers, traffic.Peer{Name: p.Name(), Client: api.Dial(p.API)})
	}
	return w, nil
}

// connect starts the initial peers, and waits until they are connected.
func (w *world) connect(ctx context.Context) error {
	var first []int
	for i, p := range w.plan.PeerPlans {
		if p.Joins == 0 {
			first = append(first, i)
		}
	}
	starts, err := w.start(first)
	if err != nil {
		return err
	}
	if err := w.net.Await(ctx, starts); err != nil {
		return err
	}
	return w.checkOnLinks(first)
}

// start launches or restarts peers, and does not wait until they are ready.
func (w *world) start(peers []int) ([]*local.Started, error) {
	starts, err := w.net.Start(peers)
	for _, s := range starts {
		w.running[s.Peer.Index] = s
		go func() {
			<-s.Ended
			w.schedule.Calls <- func() error {
				if w.running[s.Peer.Index] != s {
					return nil // the schedule killed the process
				}
				return fmt.Errorf("%s exited by itself; the end of %s:\n%s", s.Peer.Name(), s.Peer.Log(), s.Tail())
			}
		}()
	}
	return starts, err
}

// Apply implements schedule.World.
func (w *world) Apply(ctx context.Context, e scenario.Event) (err error) {
	switch e.Kind {
	case scenario.Propose:
		w.due <- e.Block // never blocks: the channel has room for all blocks
	case scenario.Kill:
		err = w.kill(ctx, e.Peers)
	case scenario.Start:
		_, err = w.start(e.Peers)
	case scenario.Partition, scenario.Heal, scenario.SetLoss, scenario.SetRate, scenario.SetDelay, scenario.FailLink, scenario.MendLink:
		w.links.apply(e)
		_, err = w.dir.Change(ctx, w.links.fill)
	default:
		panic(fmt.Sprintf("processes: event of kind %d: Check must refuse its fault", e.Kind))
	}
	return err
}

// Settled implements schedule.World: all reachable peers have the same height and empty pools.
func (w *world) Settled(ctx context.Context) bool {
	states, err := w.states(ctx, slices.DeleteFunc(w.up(), w.isCutOff))
	if err != nil {
		return false // a peer is still starting
	}
	isUnsettled := func(s *apipb.GetStatusResponse) bool { return s.PoolTxs > 0 || s.Height != states[0].Height }
	return !slices.ContainsFunc(states, isUnsettled)
}

// Traffic implements schedule.World.
func (w *world) Traffic(ctx context.Context) ([]outcome.Traffic, error) {
	counted := slices.Clone(w.pastTraffic)
	if err := w.count(ctx, w.up(), counted); err != nil {
		return nil, err
	}
	for i := range counted {
		t := &counted[i]
		t.Received, t.Sent = t.Received+t.Received/overhead, t.Sent+t.Sent/overhead
	}
	return counted, nil
}

// up returns the numbers of the running peers.
func (w *world) up() []int {
	var up []int
	for i, s := range w.running {
		if s != nil {
			up = append(up, i)
		}
	}
	return up
}

// kill reads the metrics of peers, ends the peers by SIGKILL, and returns when their processes
// are gone.
func (w *world) kill(ctx context.Context, peers []int) error {
	peers = slices.DeleteFunc(slices.Clone(peers), func(i int) bool { return w.running[i] == nil })
	if err := w.count(ctx, peers, w.pastTraffic); err != nil {
		return err
	}
	for _, i := range peers {
		w.running[i] = nil
	}
	return w.net.Kill(peers)
}

// close ends all processes, waits for the schedule's goroutines, and closes the API clients. After
// a successful run the peers have time to stop gracefully; otherwise it kills them.
func (w *world) close(successful bool) error {
	patience := time.Duration(0)
	if successful {
		patience = stopPatience
	}
	stopped, err := w.net.End(patience)
	for _, s := range stopped {
		if successful && s.How == "killed" {
			err = errors.Join(err, fmt.Errorf("peer %d had not stopped %v after SIGTERM", s.Peer, patience))
		}
	}
	w.schedule.Wait()
	for _, p := range w.peers {
		p.Client.Close()
	}
	if w.links != nil { // the commands of a testnet could not change the plan's paths
		err = errors.Join(err, w.dir.Remove())
	}
	return err
}

// Protocols returns the protocols that Run can play: real peers speak only Grapevine.
func Protocols() []string { return []string{scenario.Grapevine} }

// leastInterval is the least time between two blocks of different sizes. The orderer cuts a block with
// fewer than block_max_txs transactions only after block_timeout, 300 ms. If the next block's
// transactions arrived earlier, the orderer would put them into the same block.
const leastInterval = time.Second

// Check refuses a plan that this world cannot play.
func Check(plan *scenario.Plan) error { return check(plan, false) }

func check(plan *scenario.Plan, hasLinks bool) error {
	for i, f := range plan.Faults {
		switch {
		case f.Hostile():
			return fmt.Errorf("fault[%d] (%s): processes are honest: leave it out", i, f.Kind)
		case f.Kind == scenario.Cut && f.Between != nil && f.At == 0:
			return fmt.Errorf("fault[%d] (%s) between two peers at 0s: all processes connect before the run: want a later time", i, f.Kind)
		case !hasLinks && f.Kind != scenario.Crash && f.Kind != scenario.Join:
			return fmt.Errorf("fault[%d] (%s): processes have no simulated links: want %s or %s, or lab run --links", i, f.Kind, scenario.Crash, scenario.Join)
		}
	}
	sizes := slices.Compact(slices.Clone(plan.Load.BlockSizes))
	switch {
	case plan.IsRestricted():
		return fmt.Errorf("accepting = %d: processes have no firewalls: leave it out", plan.Accepting)
	case plan.Leaders != nil:
		return fmt.Errorf("leaders = %v: the random keys of processes decide who leads: leave it out", plan.Leaders)
	case len(plan.Load.Extra) > 0:
		return errors.New("load.extra: processes have one load: leave it out")
	case plan.Peers > local.MaxPeers:
		return fmt.Errorf("%d peers: want %d processes at most", plan.Peers, local.MaxPeers)
	case plan.Membership == scenario.Static:
		return fmt.Errorf("membership = %q: processes discover each other: want %q", plan.Membership, scenario.Auto)
	case plan.Load.TxRate == 0 && len(sizes) > 1 && plan.Load.Every.D() < leastInterval:
		return fmt.Errorf("load.block_sizes has %d sizes, and load.every is %s: the orderer cannot cut blocks of different sizes so soon after each other: want one size, or at least %v", len(sizes), plan.Load.Every, leastInterval)
	}
	for i := range plan.Peers {
		if plan.Alive(i, plan.End()) {
			return nil
		}
	}
	return fmt.Errorf("all %d peers are down at the end, %v: want one that runs and has the chain", plan.Peers, plan.End())
}

// settings returns the settings that all peers' configurations share, without addresses.
func settings(plan *scenario.Plan) map[string]string {
	s := map[string]string{}
	if plan.Load.TxRate == 0 {
		most := 0
		for i := range plan.Load.BlockSizes {
			most = max(most, plan.TxCount(i))
		}
		// The orderer cuts a block as soon as it has all transactions of the planned block.
		s["block_max_txs"], s["block_preferred_bytes"] = strconv.Itoa(most), "4MiB"
		s["block_timeout"] = "300ms"
	} else if timeout := plan.Settings.BlockTimeout; timeout != 0 {
		s["block_timeout"] = timeout.String()
	}
	planned := plan.Settings
	if planned.Mode != "" {
		s["mode"] = planned.Mode
	}
	s["catchup"] = strconv.FormatBool(!planned.NoCatchup)
	if planned.GossipTxs {
		s["gossip_txs"] = "true"
	}
	if planned.Neighbours != 0 {
		s["neighbours"] = strconv.Itoa(planned.Neighbours)
	}
	s["fanout"] = strconv.Itoa(planned.Fanout)
	s["pull_every"], s["fetch_timeout"] = planned.PullEvery.String(), planned.FetchTimeout.String()
	return s
}

// Load implements schedule.World.
func (w *world) Load(ctx context.Context) error {
	if w.plan.Load.TxRate > 0 {
		return w.users(ctx)
	}
	orderers := traffic.Sender{Peers: w.peers[:w.plan.Orderers], Patience: w.plan.End(), Acknowledged: w.acknowledge} // the only orderer may be down for a while
	for _, e := range w.plan.Events {
		if e.Kind != scenario.Propose {
			continue
		}
		txs := w.transactions(e.Block) // signs them before the block is due
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-w.due:
		}
		if err := w.submit(ctx, &orderers, txs); err != nil {
			return fmt.Errorf("submitting the transactions of planned block %d: %w", e.Block, err)
		}
	}
	return nil
}

// pick returns the peers with the given numbers.
func (w *world) pick(numbers []int) []traffic.Peer {
	peers := make([]traffic.Peer, len(numbers))
	for k, i := range numbers {
		peers[k] = w.peers[i]
	}
	return peers
}

// transactions signs the transactions of a planned block. Each block's transactions have a
// new sender, so that they never reach the pools' limit per sender.
func (w *world) transactions(number int) []*block.Tx {
	signer := traffic.Signer{Key: sig.Generate(), Genesis: w.net.GenesisID, Expiry: traffic.Expiry(uint64(number), genesis.DefaultMaxLifetime)}
	return schedule.Transactions(w.plan, number, signer)
}

// submit submits a block's transactions in one request. They enter the orderer's pool at the same
// time, so the orderer puts them into one block. It submits temporarily refused transactions again.
func (w *world) submit(ctx context.Context, orderers *traffic.Sender, txs []*block.Tx) error {
	leader := 0
	if w.plan.Orderers > 1 {
		leader = w.leader(ctx)
	}
	out, err := orderers.Insist(ctx, leader, txs)
	if err != nil {
		return err
	}
	if out.Refused == 0 && w.plan.Orderers > 1 {
		return w.awaitCommit(ctx, txs[0].ID())
	}
	if out.Refused == 0 {
		return nil
	}
	for reason := range out.Reasons {
		return fmt.Errorf("%d of %d transactions were refused: %s", out.Refused, len(txs), reason)
	}
	return fmt.Errorf("%d of %d transactions were refused", out.Refused, len(txs))
}
