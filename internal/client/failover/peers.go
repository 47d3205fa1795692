// Package failover is a client of a network rather than of one node. Package client and the commands wrap it.
//
// This package is for contributors.
//
// It uses one peer at a time, and moves to the next one when that peer fails, refuses for a reason of its own, or lags behind. Its
// invariants:
//
//   - A peer is used only after its status has shown the right network, and an answer that names another network is not read.
//   - It never signs. Every retry sends the same bytes, which the chain commits at most once.
//   - A transaction is called expired only if a peer has searched every block that could have it.
//   - A stream continues after the last item that it has yielded, so it has neither gaps nor repeats.
package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/errkind"
)

const (
	// turn is how long a peer that answers may make no progress before another one is tried. It exceeds the replacement of a leader.
	turn = 3 * time.Second
	// surveyGrace is how long a survey waits for the other peers after the first answer.
	surveyGrace = time.Second
)

// Config describes the peers of one network.
type Config struct {
	// Nodes are the peers, in the order of preference. There is at least one.
	Nodes []*apicall.Node
	// Network is the ID of the genesis. Zero means that of the peers, which must agree.
	Network block.ID
	// Patience is how long an operation continues while no peer answers. Zero means that it tries each peer once.
	Patience time.Duration
}

// Peers is a client of several peers. It is safe for concurrent use.
type Peers struct {
	// Slack is added to the time that a peer has for an answer. No operation may be in progress while it is set.
	Slack time.Duration

	nodes    []*apicall.Node
	sharing  []sharing // by peer
	window   window
	patience time.Duration
	onOutage func(error) // see KeepTrying; may be nil
	// alone means that there is one peer, no retry, and no network to hold it against. Calls then pass straight through.
	alone bool

	mu      sync.Mutex // guards all below
	network string     // "": not known yet
	namedBy string     // who has reported the network, for errors
	current int        // index of the peer with which operations begin
	checked []bool     // by peer: it has shown the right network, and has not failed since
	chosen  bool       // a survey has chosen the first peer
	hasApp  bool       // some peer has reported an application
	height  uint64     // the highest that a peer has reported
}

// New returns a client of the peers. It connects at the first call.
func New(cfg Config) *Peers {
	p := &Peers{nodes: cfg.Nodes, patience: cfg.Patience, checked: make([]bool, len(cfg.Nodes)), chosen: len(cfg.Nodes) == 1}
	if cfg.Network != (block.ID{}) {
		p.network, p.namedBy = cfg.Network.String(), "the expected network"
	}
	p.alone = len(p.nodes) == 1 && p.patience == 0 && p.network == ""

	p.sharing = make([]sharing, len(p.nodes))
	for i := range p.sharing {
		p.sharing[i].gathering = map[apicall.Wait]*sharedRequest{}
		p.sharing[i].send = func(ctx context.Context, wait apicall.Wait, txs []*block.Tx) reply {
			return p.request(ctx, i, wait, txs)
		}
	}
	return p
}

// One returns a client of a single node, which does not retry after errors.
func One(node *apicall.Node) *Peers { return New(Config{Nodes: []*apicall.Node{node}}) }

// KeepTrying sets the patience of later operations, which call onOutage when they begin to wait for a peer. No operation may
// be in progress.
func (p *Peers) KeepTrying(patience time.Duration, onOutage func(error)) {
	p.patience = patience
	p.onOutage = onOutage
	p.alone = p.alone && patience <= 0
}

// Handle refers to a Peers. An exported type that embeds it gains no exported name.
type Handle struct{ target *Peers }

func (h Handle) resolve() *Peers { return h.target }

// Handle returns a handle of the peers.
func (p *Peers) Handle() Handle { return Handle{p} }

// Of returns the Peers of a value that embeds a Handle, such as a client.Client.
func Of(holder interface{ resolve() *Peers }) *Peers { return holder.resolve() }

// Close closes the connections that have no request.
func (p *Peers) Close() {
	for _, n := range p.nodes {
		n.Conn.Close()
	}
}

// Do calls f with one peer after another, until it succeeds. The requests of f must not wait for blocks.
func (p *Peers) Do(ctx context.Context, f func(context.Context, *apicall.Node) error) error {
	return p.newTour().do(ctx, 0, f)
}

// DoSlow is Do for a request that a peer may need some extra time for.
func (p *Peers) DoSlow(ctx context.Context, extra time.Duration, f func(context.Context, *apicall.Node) error) error {
	return p.newTour().do(ctx, extra, f)
}

// Status returns the status of a peer.
func (p *Peers) Status(ctx context.Context) (status *apipb.GetStatusResponse, err error) {
	t := p.newTour()
	err = t.do(ctx, 0, func(ctx context.Context, _ *apicall.Node) error {
		status, err = p.status(ctx, t.at)
		return err
	})
	return status, err
}

// Note returns what delays transactions at the peer in use. It asks once, and returns "" without an answer.
func (p *Peers) Note(ctx context.Context) (note string) {
	t := p.newTour()
	if t.begin(ctx) != nil {
		return ""
	}
	_ = t.attempt(ctx, 0, func(ctx context.Context, _ *apicall.Node) error {
		status, err := p.status(ctx, t.at)
		note = status.GetNote()
		return err
	})
	return note
}

// Count returns the number of peers.
func (p *Peers) Count() int { return len(p.nodes) }

// Height returns the highest height that a peer has reported so far.
func (p *Peers) Height() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.height
}

// Network returns the ID of the peers' genesis, or "" if it is not known yet.
func (p *Peers) Network() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.network
}

func (p *Peers) observe(height uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.height = max(p.height, height)
}

// status returns the status of the peer with an index, or an error if it belongs to another network.
func (p *Peers) status(ctx context.Context, i int) (*apipb.GetStatusResponse, error) {
	s, err := p.nodes[i].Status(apicall.WithChecks(ctx, apicall.Checks{})) // record can also name the other network
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.record(i, s); err != nil {
		return nil, err
	}
	return s, nil
}

// record notes a peer's status, or returns an error if it is that of another network. The caller holds mu.
func (p *Peers) record(i int, s *apipb.GetStatusResponse) error {
	if s.GenesisId == "" && !p.alone {
		return fmt.Errorf("%s has answered without a genesis: want the address of a peer's API", p.nodes[i].Conn.Addr)
	}
	if err := p.compare(i, s.GenesisId, "the network "+s.ChainId); err != nil {
		return err
	}
	p.sharing[i].hasPromptRefusals.Store(s.PromptRefusals)
	p.checked[i], p.hasApp, p.height = true, p.hasApp || s.App != nil, max(p.height, s.Height)
	return nil
}

// errOtherNetwork is matched by the error for a node of another network. Such a node commits nothing that is signed for this one.
var errOtherNetwork = errors.New("give only peers of one network")

// compare returns an error unless the genesis that a peer reports is the client's. The caller holds mu.
func (p *Peers) compare(i int, genesis, name string) error {
	if p.network == "" {
		p.network, p.namedBy = genesis, "the node at "+p.nodes[i].Conn.Addr
	}
	if genesis != p.network {
		p.checked[i] = false
		return final{errkind.Usagef("the node at %s is in %s with genesis %.8s, but %s has genesis %.8s: %w",
			p.nodes[i].Conn.Addr, name, genesis, p.namedBy, p.network, errOtherNetwork)}
	}
	return nil
}

// checking returns a context for requests to the peer with an index. They fail if another network answers, or after a silence.
func (p *Peers) checking(ctx context.Context, i int, silence time.Duration) context.Context {
	return apicall.WithChecks(ctx, apicall.Checks{Silence: silence, Network: func(id string) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.compare(i, id, "a network")
	}})
}

// survey returns the statuses of all peers, with nil for those that do not answer in time.
func (p *Peers) survey(ctx context.Context) []*apipb.GetStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, turn+p.Slack)
	defer cancel()
	statuses := make([]*apipb.GetStatusResponse, len(p.nodes))
	var calls sync.WaitGroup
	for i, n := range p.nodes {
		calls.Go(func() {
			if statuses[i], _ = n.Status(ctx); statuses[i] != nil {
				time.AfterFunc(surveyGrace+p.Slack, cancel)
			}
		})
	}
	calls.Wait()
	return statuses
}

// choose selects the first peer that is ready, or else the one with the longest chain. It fails if two peers belong to different
// networks, since either may be the wrong one. It does nothing after its first success.
func (p *Peers) choose(ctx context.Context) error {
	p.mu.Lock()
	chosen := p.chosen
	p.mu.Unlock()
	if chosen {
		return nil
	}
	statuses := p.survey(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	var best *apipb.GetStatusResponse
	for i, s := range statuses {
		if s == nil {
			continue
		}
		if err := p.record(i, s); err != nil {
			return err
		}
		if best == nil || !best.Ready && (s.Ready || s.Height > best.Height) {
			best, p.current = s, i
		}
	}
	p.chosen = p.chosen || best != nil
	return nil
}
