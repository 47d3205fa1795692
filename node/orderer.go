package node

import (
	"context"
	"errors"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination"
	"grapevine/internal/home/founders"
	"grapevine/internal/home/witness"
	"grapevine/internal/ordering/clearance"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// onOrdering passes a message from another peer's orderer to this node's orderer, if this orderer exchanges messages.
func (n *Node) onOrdering(from wire.PeerID, msg []byte) error {
	switch o := n.orderer.(type) {
	case Consenter:
		return o.Hear(from, msg)
	case *chainOrderer:
		key, err := p2p.KeyFromPeerID(from)
		if err != nil || !n.rules().IsOrderer(key) { // one of the two peers may be behind
			return err
		}
		return o.consensus.Receive(key, msg)
	}
	return nil
}

// consensus returns this node's part in a consensus of several orderers, or nil if Config.Orderer is set.
func (n *Node) consensus() ordering.Consensus {
	if o, ok := n.orderer.(*chainOrderer); ok {
		return o.consensus
	}
	return nil
}

// isOrderer reports whether this node is an orderer now.
func (n *Node) isOrderer() bool {
	return n.cfg.Orderer != nil || n.rules().IsOrderer(n.cfg.Key.Public())
}

// openOrderer creates the orderer, which signs nothing until the chain's rules name this node's key.
func (n *Node) openOrderer() (err error) {
	if n.cfg.Dir != "" && !n.cfg.Alone {
		if n.founders, err = founders.Load(n.cfg.Dir, string(n.ID())); err != nil {
			return err
		}
	}
	n.orderer = n.cfg.Orderer
	if c, ok := n.orderer.(Consenter); ok {
		c.Join(n.driver.SendOrdering)
	}
	if n.orderer == nil {
		n.orderer, err = n.newChainOrderer()
	}
	return err
}

// newSolo returns the solo orderer, or an inactive one if its lock is missing.
func (n *Node) newSolo() (Orderer, error) {
	lock, err := n.openLock(n.ledger.State())
	switch {
	case errors.Is(err, ordering.ErrNoLock): // the node runs as a peer without ordering, and Ready returns the reason
		n.cfg.Logger.Error("orderer signs nothing", "err", err)
		return inactiveOrderer{err}, nil
	case err != nil:
		return nil, err
	}
	wait, _ := n.startupQuorum(false)
	mayStart := func(now time.Time, height uint64) error {
		if err := n.driver.Halted(); err != nil { // nobody would append the block
			return err
		}
		if err := wait(now, height); err != nil {
			return err
		}
		return n.canCheck()
	}
	return ordering.NewSolo(ordering.SoloConfig{
		Key: n.cfg.Key, State: n.ledger.State, Lock: lock, Pool: n.pool, Cutter: n.cfg.Cutter, Peers: pace{n.driver.Peers(), n},
		Advanced: n.ledger.Advanced, Await: n.ledger.Await, Check: n.driver.CheckNext, Logger: n.cfg.Logger,
		Reset: n.cfg.ResetLock, Wait: mayStart,
	})
}

// errLacksTxIDs is why an orderer whose ledger begins at a recent snapshot signs nothing.
var errLacksTxIDs = errors.New("its ledger lacks the transaction IDs of the last max_lifetime blocks, so that it cannot recognize a repeated transaction: it fetches them from other peers; if this lasts, start a peer that has these blocks, or import them from an archive")

// canCheck returns an error if the ledger may accept a block with a transaction that has been committed before.
func (n *Node) canCheck() error {
	if !n.ledger.KnowsUnexpired() {
		return errLacksTxIDs
	}
	return n.ledger.Damaged()
}

// chainOrderer orders transactions as the rules of the chain say. Both parts run all the time. Solo makes blocks while the rules name
// this node alone, and consensus while they name it among several orderers.
type chainOrderer struct {
	solo      Orderer
	consensus ordering.Consensus
	blocks    ordering.Blocks
	rules     func() *chain.Rules
}

func (n *Node) newChainOrderer() (Orderer, error) {
	isNew := n.isDeclaredNew(n.ledger.Tip())
	solo, err := n.newSolo()
	if err != nil {
		return nil, err
	}
	dropWitness, err := n.findWitness()
	if err != nil {
		return nil, err
	}
	wait, knownHeight := n.startupQuorum(true)
	newConsensus := n.cfg.NewConsensus
	if newConsensus == nil {
		newConsensus = func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) { return ordering.NewReplica(cfg) }
	}
	consensus, err := newConsensus(ordering.ReplicaConfig{
		Key: n.cfg.Key, Pool: n.pool, Cutter: n.cfg.Cutter, Peers: pace{n.driver.Peers(), n}, Log: n.path(raftLogFile), Seed: n.cfg.Seed, Logger: n.cfg.Logger,
		New: isNew, DropWitness: dropWitness, Reset: n.cfg.ResetLock, Wait: wait, KnownHeight: knownHeight,
		State: n.ledger.State, Header: n.ledger.Header, Seal: n.ledger.Seal, Advanced: n.ledger.Advanced, Check: n.driver.CheckNext, CanCheck: n.canCheck,
		RoundTimeout: n.cfg.RoundTimeout, CommittedAt: n.committedAt, ShareTxs: n.driver.CompareWithOrderers, Fetch: proposals{n.driver}.byID,
		HandOverTxs: n.driver.HandOverTxs,
		MayLead:     func() bool { return n.disk.Err() == nil },
		Send:        func(to block.PublicKey, msg []byte) bool { return n.driver.SendOrdering(p2p.PeerIDFromKey(to), msg) },
		Submit:      func(t *block.Tx) { go n.submitOwn(t) },
		Charge:      func(peer block.PublicKey, why string) { n.host.Charge(p2p.PeerIDFromKey(peer), p2p.Invalid, why) },
	})
	if err != nil {
		return nil, err
	}
	if c, ok := consensus.(io.Closer); ok {
		n.closers = append(n.closers, c.Close)
	}
	return &chainOrderer{solo, consensus, proposals{n.driver}, n.rules}, nil
}

// isDeclaredNew returns ordering.ReplicaConfig.New. Peer init declares a key new by creating a lock at height 0.
func (n *Node) isDeclaredNew(tip block.Tip) bool {
	if n.cfg.NewChain || n.cfg.Dir == "" {
		return true
	}
	height, err := ordering.VerifyLock(n.path(lockFile), n.cfg.Genesis.ID(), tip)
	return err == nil && height == 0
}

// findWitness returns ordering.ReplicaConfig.DropWitness.
func (n *Node) findWitness() (drop func() error, err error) {
	if n.cfg.Dir == "" {
		return nil, nil
	}
	if exists, err := witness.Exists(n.cfg.Dir, n.cfg.Key.Public()); !exists || err != nil {
		return nil, err
	}
	return func() error { return witness.Drop(n.cfg.Dir) }, nil
}

// submitOwn submits a transaction of this node's orderer. The orderer submits it again if it is lost.
func (n *Node) submitOwn(t *block.Tx) {
	verdicts, err := n.Submit(n.runContext, []*block.Tx{t})
	if err == nil {
		err = verdicts[0].Err
	}
	if err != nil && n.runContext.Err() == nil {
		n.cfg.Logger.Info("the orderer's transaction is refused, and will be repeated", "err", err)
	}
}

// Run implements Orderer.
func (o *chainOrderer) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return o.solo.Run(ctx, propose) })
	g.Go(func() error { return o.consensus.Run(ctx, o.blocks) })
	return g.Wait()
}

// Ready returns the reason why the orderer signs nothing, or nil.
func (o *chainOrderer) Ready() error {
	var active any = o.solo
	if len(o.rules().Orderers) > 1 {
		active = o.consensus
	}
	if r, ok := active.(interface{ Ready() error }); ok {
		return r.Ready()
	}
	return nil
}

// proposals implements ordering.Blocks.
type proposals struct{ *dissemination.Driver }

// Proposed returns an error only for an invalid block, or if ctx is done.
func (p proposals) Proposed(ctx context.Context, h *block.SignedHeader) (*block.Block, error) {
	return p.byID(ctx, h.Height, h.Header.ID())
}

// byID is ordering.ReplicaConfig.Fetch.
func (p proposals) byID(ctx context.Context, height uint64, id block.ID) (*block.Block, error) {
	b, err := p.ProposedByID(ctx, height, id)
	if err != nil && !errors.Is(err, dissemination.ErrInvalidProposal) { // the node is stopping
		<-ctx.Done()
	}
	return b, err
}

// openLock opens the solo orderer's lock, or begins a new one. The error matches ordering.ErrNoLock if the orderer must not sign.
func (n *Node) openLock(state *chain.State) (*ordering.Lock, error) {
	path, network := n.path(lockFile), n.cfg.Genesis.ID()
	if path == "" {
		return ordering.MemoryLock(network), nil
	}
	lock, err := ordering.OpenLock(path)
	height, since := state.Tip.Height, state.SoloSince(n.cfg.Key.Public())
	switch action := clearance.Decide(clearance.Facts{
		Protocol: clearance.Solo, HasRecord: !errors.Is(err, ordering.ErrNoLock), DeclaredNew: n.cfg.NewChain, Height: height, Reset: n.cfg.ResetLock,
		HadNoTurn: since == 0 || since > 1 && since > height, CaughtUp: true, // a Solo waits by itself, whatever its lock
	}); {
	case action != clearance.Begin && action != clearance.Forget:
		return lock, err
	case !n.cfg.NewChain || height > 0: // no file, since isDeclaredNew would take it for the operator's word
		return ordering.LostLock(path, network), nil
	}
	if err := ordering.CreateLock(path, network); err != nil {
		return nil, err
	}
	return ordering.OpenLock(path)
}

// inactiveOrderer is the orderer of a node that must not sign.
type inactiveOrderer struct{ reason error }

// Run implements Orderer.
func (i inactiveOrderer) Run(ctx context.Context, _ func(context.Context, *block.Block) error) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// Ready returns the reason why the orderer is inactive.
func (i inactiveOrderer) Ready() error { return i.reason }
