package adversary

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/local"
	"grapevine/testnet/traffic"
)

// Config configures a run.
type Config struct {
	Network  local.Config
	Cases    []Case        // the calm case is always played first, even if it is not listed
	Duration time.Duration // how long each case submits transactions
	Rate     int           // transactions per second
	// LeastP95 is the least upper bound on the p95. It applies if the bound from the calm case is lower.
	LeastP95 time.Duration
	// CrowdCommand is a program and its arguments that call RunCrowd. If it is empty, a crowd of malicious peers runs in this process,
	// and distorts the measurement.
	CrowdCommand []string
}

// DefaultLeastP95 is about the time of three blocks.
const DefaultLeastP95 = time.Second

// Row is the result of one case.
type Row struct {
	Case string `json:"case"` // name of the case
	What string `json:"what"` // description of the case
	// P50 and P95 are percentiles of the time from a transaction's submission until it is in every
	// honest peer's ledger, in milliseconds.
	P50 float64 `json:"p50_ms"`
	P95 float64 `json:"p95_ms"`
	// Undisturbed is P95 without the malicious peers, if the case has a load of its own.
	Undisturbed float64 `json:"undisturbed_p95_ms,omitempty"`
	// Memory is the largest growth of an honest peer's memory during the case, in bytes.
	Memory int `json:"memory"`
	// Liars is the number of malicious peers that are neighbours of an honest peer at the end.
	Liars    int      `json:"liars"`
	Breaches []string `json:"breaches"` // a text for each broken bound
}

// The bounds for every case.
const (
	mostMemory  = 100 << 20        // growth of an honest peer's memory, in bytes
	crowd       = 100              // a case with so many malicious peers
	crowdMemory = 50 << 20         // may add this to mostMemory
	timesCalm   = 3                // p95, as a multiple of the calm case's p95
	patience    = 30 * time.Second // how long the network may take to settle after the load
)

// honestNetwork is the testnet of honest peers.
type honestNetwork struct {
	net     *local.Session
	genesis *genesis.Genesis
	peers   []traffic.Peer
	addrs   []string // multiaddrs of all peers
	cfg     Config
	calm    time.Duration // p95 of the calm case
}

// Run makes a testnet and plays the cases. It calls report with the row of each case. When Run returns, all
// processes have ended.
func Run(ctx context.Context, cfg Config, report func(Row)) (err error) {
	net, err := local.Begin(cfg.Network)
	if err != nil {
		return err
	}
	defer func() {
		_, ended := net.End(10 * time.Second)
		err = errors.Join(err, ended)
	}()
	h := &honestNetwork{net: net, cfg: cfg}
	if h.genesis, err = genesis.Load(h.genesisPath()); err != nil {
		return err
	}
	for i, p := range net.Peers {
		h.peers = append(h.peers, traffic.Peer{Name: p.Name(), Client: api.Dial(p.API)})
		defer h.peers[i].Client.Close()
		h.addrs = append(h.addrs, p.Listen[0]+"/p2p/"+p.ID)
	}
	starts, err := net.Start(net.All())
	if err == nil {
		err = net.Await(ctx, starts)
	}
	if err != nil {
		return err
	}
	calm := Cases()[0]
	for _, c := range append([]Case{calm}, slices.DeleteFunc(slices.Clone(cfg.Cases), func(c Case) bool { return c.Name == calm.Name })...) {
		row, err := h.play(ctx, &c)
		if err != nil {
			return fmt.Errorf("case %s: %w", c.Name, err)
		}
		report(row)
	}
	return nil
}

// play plays one case and checks its bounds.
func (h *honestNetwork) play(ctx context.Context, c *Case) (Row, error) {
	if c.leader != "" {
		return playLeader(ctx, h.cfg, c)
	}
	row := Row{Case: c.Name, What: c.What, Breaches: []string{}}
	status, err := h.peers[0].Client.Status(ctx)
	if err != nil {
		return row, err
	}
	expiry := traffic.Expiry(status.Height, status.Limits.GetMaxLifetime())
	if err := h.growChain(ctx, c.chainBytes, expiry); err != nil {
		return row, err
	}
	calm := h.calm
	if c.coldBlocks {
		latencies, _, err := h.submit(ctx, c, expiry)
		if len(latencies) == 0 || err != nil {
			return row, errors.Join(errors.New("the load fails without malicious peers"), err)
		}
		calm = latencies[len(latencies)*95/100]
		row.Undisturbed = millis(calm)
	}
	before := h.memory()
	ids, stop, err := h.join(ctx, c, expiry)
	if err != nil {
		return row, errors.Join(err, stop())
	}
	sampling, stopSampling := context.WithCancel(ctx)
	var sampler sync.WaitGroup
	sampler.Go(func() { row.Memory = h.memoryGrowth(sampling, before) })
	latencies, lost, err := h.submit(ctx, c, expiry)
	stopSampling()
	sampler.Wait()
	if ctx.Err() != nil {
		return row, errors.Join(context.Cause(ctx), stop())
	}
	breach := func(format string, args ...any) { row.Breaches = append(row.Breaches, fmt.Sprintf(format, args...)) }
	if err != nil {
		breach("%v", err)
	}
	if lost > 0 {
		breach("%d transactions did not reach every ledger within %v", lost, patience)
	}
	if n := len(latencies); n > 0 {
		p95 := latencies[n*95/100]
		row.P50, row.P95 = millis(latencies[n/2]), millis(p95)
		if h.calm == 0 {
			h.calm, calm = p95, p95
		}
		if most := max(h.cfg.LeastP95, timesCalm*calm); p95 > most {
			breach("p95 is %v, want at most %v", p95.Round(time.Millisecond), most.Round(time.Millisecond))
		}
	}
	if most := mostMemory + c.Peers/crowd*crowdMemory; row.Memory > most {
		breach("the memory of a peer grew by %d MiB, want at most %d", row.Memory>>20, most>>20)
	}
	return h.finish(ctx, c, row, ids, stop)
}

func (h *honestNetwork) genesisPath() string {
	return filepath.Join(h.net.Peers[0].Home, "genesis.json")
}

// join starts a case's malicious peers. Stop ends them.
func (h *honestNetwork) join(ctx context.Context, c *Case, expiry uint64) (ids []string, stop func() error, err error) {
	if c.Peers >= crowd && len(h.cfg.CrowdCommand) > 0 {
		return joinAsProcess(ctx, h.cfg.CrowdCommand, crowdOrder{c.Name, h.genesisPath(), expiry, h.addrs})
	}
	return join(ctx, c, h.genesis, expiry, h.addrs)
}

// finish stops a case's malicious peers, and adds the state of the honest ones to its row.
func (h *honestNetwork) finish(ctx context.Context, c *Case, row Row, hostile []string, stop func() error) (Row, error) {
	left, breaches, err := h.awaitNeighbours(ctx, c, hostile)
	row.Liars, row.Breaches = left, append(row.Breaches, breaches...)
	if err := errors.Join(err, stop()); err != nil {
		return row, err
	}
	if err := h.checkLedgers(ctx); err != nil {
		row.Breaches = append(row.Breaches, err.Error())
	}
	return row, nil
}

// submit submits a case's load. It returns the results of latencyProbe.run.
func (h *honestNetwork) submit(ctx context.Context, c *Case, expiry uint64) ([]time.Duration, int, error) {
	load := traffic.Load{
		Rate: float64(h.cfg.Rate), Duration: h.cfg.Duration, Size: 26, Senders: 1, Genesis: h.genesis.ID(),
		Expiry: func() uint64 { return expiry },
	}
	if c.coldBlocks {
		load.Size = 4 * block.CodedAbove
	}
	return (&latencyProbe{peers: h.peers, toOrderer: c.coldBlocks}).run(ctx, load)
}

// growChain commits transactions with a total size, a MiB a second.
func (h *honestNetwork) growChain(ctx context.Context, bytes int, expiry uint64) error {
	const size, rate = 32 << 10, 32
	if bytes == 0 {
		return nil
	}
	_, _, err := (&latencyProbe{peers: h.peers}).run(ctx, traffic.Load{
		Rate: rate, Duration: time.Duration(bytes/size) * time.Second / rate, Size: size, Genesis: h.genesis.ID(),
		Expiry: func() uint64 { return expiry },
	})
	return err
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// memory returns each peer's resident memory.
func (h *honestNetwork) memory() []int {
	out := make([]int, len(h.net.Peers))
	for i, p := range h.net.Peers {
		out[i] = p.Process.Memory()
	}
	return out
}

// memoryGrowth samples the peers' memory until ctx ends, and returns the largest growth of any peer.
func (h *honestNetwork) memoryGrowth(ctx context.Context, before []int) (most int) {
	for {
		for i, m := range h.memory() {
			most = max(most, m-before[i])
		}
		if apicall.Sleep(ctx, 100*time.Millisecond) != nil {
			return most
		}
	}
}

// awaitNeighbours waits until the honest peers are connected to each other, and have dropped the hostile
// peers if the case requires that, or until patience ends. On a busy machine both take some time. It returns
// the number of malicious peers that still have an honest neighbour, and the breaches.
func (h *honestNetwork) awaitNeighbours(ctx context.Context, c *Case, liars []string) (int, []string, error) {
	ended := time.After(patience)
	for {
		left, breaches := h.neighbours(ctx, liars)
		if c.Caught && left > 0 {
			breaches = append(breaches, fmt.Sprintf("%d of %d malicious peers are still neighbours", left, c.Peers))
		}
		if len(breaches) == 0 {
			return left, nil, nil
		}
		select {
		case <-ctx.Done():
			return left, breaches, context.Cause(ctx)
		case <-ended:
			return left, breaches, nil
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// neighbours returns the number of malicious peers with an honest neighbour, and a breach for each honest
// peer that does not answer or is not connected to all others.
func (h *honestNetwork) neighbours(ctx context.Context, liars []string) (left int, breaches []string) {
	found := map[string]bool{}
	for i, p := range h.peers {
		members, err := p.Client.Members(ctx)
		if err != nil {
			breaches = append(breaches, fmt.Sprintf("peer %d does not answer: %v", i, err))
			continue
		}
		honest := 0
		for _, m := range members.Members {
			switch {
			case !m.Neighbour:
			case slices.Contains(liars, m.PeerId):
				found[m.PeerId] = true
			case slices.ContainsFunc(h.net.Peers, func(p local.Peer) bool { return p.ID == m.PeerId }):
				honest++
			}
		}
		if want := len(h.peers) - 1; honest != want {
			breaches = append(breaches, fmt.Sprintf("peer %d is connected to %d honest peers, want %d", i, honest, want))
		}
	}
	return len(found), breaches
}

// checkLedgers checks that all honest peers are ready and have the same ledger.
func (h *honestNetwork) checkLedgers(ctx context.Context) error {
	states, err := ledgers.Statuses(ctx, h.peers)
	if err != nil {
		return err
	}
	for i, s := range states {
		if !s.Ready {
			return fmt.Errorf("%s is not ready: %s", h.peers[i].Name, s.Reason)
		}
	}
	found, err := ledgers.Agree(ctx, h.peers, patience)
	if err == nil && !found.OK() {
		err = fmt.Errorf("ledgers differ: %s", strings.Join(found.Problems, "; "))
	}
	return err
}

// latencyProbe submits transactions and measures how long each takes to reach every peer's ledger.
type latencyProbe struct {
	peers     []traffic.Peer
	toOrderer bool // all transactions go to the first peer

	mu        sync.Mutex
	submitted map[string]time.Time // guarded by mu; by transaction ID: the time of submission
	seen      map[string]int       // guarded by mu; by transaction ID: the number of ledgers that have it
	latencies []time.Duration      // guarded by mu; of the transactions that are in all ledgers
	failures  []error              // guarded by mu; one for each transaction without an acknowledgement
}

// run submits a load and waits until all ledgers have all transactions, or until patience ends. It returns
// the sorted latencies, and the number of transactions that some ledger lacks.
func (p *latencyProbe) run(ctx context.Context, load traffic.Load) (latencies []time.Duration, lost int, err error) {
	p.submitted, p.seen = map[string]time.Time{}, map[string]int{}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	status, err := p.peers[0].Client.Status(ctx) // the first block may be committed before the streams have begun
	if err != nil {
		return nil, 0, err
	}
	for _, peer := range p.peers {
		all.Go(func() { p.watch(ctx, peer.Client, status.Height+1) })
	}
	load.Sender = p
	if _, err := load.Run(ctx); err != nil {
		return nil, 0, err
	}
	for end := time.Now().Add(patience); p.pending() > 0 && time.Now().Before(end) && ctx.Err() == nil; {
		_ = apicall.Sleep(ctx, 20*time.Millisecond) // polls
	}
	lost = p.pending()
	cancel()
	all.Wait()
	if len(p.failures) > 0 {
		err = fmt.Errorf("%d transactions were not acknowledged, the first: %w", len(p.failures), p.failures[0])
	}
	slices.Sort(p.latencies)
	return p.latencies, lost, err
}

// Count implements traffic.Deliverer.
func (p *latencyProbe) Count() int {
	if p.toOrderer {
		return 1
	}
	return len(p.peers)
}

// Deliver implements traffic.Deliverer.
func (p *latencyProbe) Deliver(ctx context.Context, peer int, txs []*block.Tx) (traffic.Outcome, error) {
	p.update(txs, func(id string) { p.submitted[id] = time.Now() })
	if _, err := p.peers[peer].Client.Submit(ctx, txs...); err != nil {
		p.update(txs, func(id string) {
			p.failures = append(p.failures, err)
			delete(p.submitted, id)
		})
	}
	return traffic.Outcome{}, nil
}

// update calls a function with the ID of each transaction, while it holds the lock.
func (p *latencyProbe) update(txs []*block.Tx, with func(id string)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, tx := range txs {
		with(tx.ID().String())
	}
}

// watch records the transactions of the blocks in a peer's ledger, from a height on.
func (p *latencyProbe) watch(ctx context.Context, c *api.Client, from uint64) {
	for ctx.Err() == nil {
		for b, err := range c.Watch(ctx, &apipb.WatchBlocksRequest{From: from, Txs: api.TxsIDs}) {
			if err != nil {
				break // continues with a new stream
			}
			from++
			p.mu.Lock()
			for _, id := range b.Body.GetTxIds() {
				submitted, ours := p.submitted[id]
				if !ours {
					continue
				}
				if p.seen[id]++; p.seen[id] == len(p.peers) {
					p.latencies = append(p.latencies, time.Since(submitted))
				}
			}
			p.mu.Unlock()
		}
		_ = apicall.Sleep(ctx, 100*time.Millisecond)
	}
}

// pending returns the number of submitted transactions that are not in all ledgers yet.
func (p *latencyProbe) pending() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.submitted) - len(p.latencies)
}
