package leaderfaults

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/home"
	"grapevine/internal/client/apicall"
	"grapevine/internal/hooks/intercept"
	"grapevine/node"
	"grapevine/testnet/traffic"
)

// A FullCensor has blocks of fillerTxs transactions, and makes as many of its own at each fillerInterval.
const (
	fillerTxs      = 20
	fillerInterval = 50 * time.Millisecond
)

// censor replaces the leader by a node in this process that has its home, and keeps one sender out of its pool. The load pauses
// for the exchange, since the other orderers would otherwise replace the leader for its absence.
func (n *network) censor(ctx context.Context, f *Fault) error {
	defer n.clients.setHeld(false)
	n.clients.setHeld(true)
	if err := n.clients.awaitCommitted(ctx); err != nil {
		return err
	}
	f.Leader = n.clients.producer()
	if err := n.Kill([]int{f.Leader}); err != nil {
		return err
	}
	log, err := os.OpenFile(n.Peers[f.Leader].Log(), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer log.Close()
	censor, err := n.newCensor(f, slog.New(slog.NewJSONHandler(log, nil)))
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(intercept.With(ctx, intercept.Hooks{Censor: n.isCensored}))
	ended := make(chan error, 1)
	go func() { ended <- censor.Run(running) }()
	err = n.leadByCensor(ctx, f, censor)
	stop()
	if err := errors.Join(err, <-ended); err != nil {
		return err
	}
	return n.restart(ctx, f.Leader)
}

func (n *network) isCensored(tx *block.Tx) bool { return tx.Sender == n.clients.censored() }

func (n *network) newCensor(f *Fault, logger *slog.Logger) (*node.Node, error) {
	p := n.Peers[f.Leader]
	cfg, err := home.Load(p.Home)
	if err != nil {
		return nil, err
	}
	cfg.Listen, cfg.API, cfg.Logger, cfg.Software = p.Listen, p.API, logger, "censor"
	for _, other := range n.Peers {
		if other.ID != p.ID {
			cfg.Bootstrap = append(cfg.Bootstrap, other.Listen[0]+"/p2p/"+other.ID)
		}
	}
	cfg.CheckTx = func(tx *block.Tx) error {
		if n.isCensored(tx) {
			return errors.New("this sender is censored")
		}
		return nil
	}
	if f.Kind == FullCensor {
		cfg.Cutter.MaxTxs = fillerTxs
	}
	return node.New(cfg)
}

// leadByCensor resumes the load when the censor is ready, and waits until another orderer leads.
func (n *network) leadByCensor(ctx context.Context, f *Fault, censor *node.Node) error {
	if err := await(ctx, func() error { return n.checkReady(ctx) }); err != nil {
		return err
	}
	var filling sync.WaitGroup
	defer filling.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	f.began = n.clients.now()
	n.clients.setHeld(false)
	if f.Kind == FullCensor {
		filling.Go(func() { n.fill(ctx, censor) })
	}
	err := n.awaitSuccessor(ctx, f)
	f.Missed = !n.clients.hasCensored(f.Leader, f.began)
	return err
}

// fill puts the censor's own transactions into its pool until ctx is done.
func (n *network) fill(ctx context.Context, censor *node.Node) {
	signer, random := traffic.Signer{Key: sig.Generate(), Genesis: n.GenesisID}, rand.New(rand.NewPCG(rand.Uint64(), 0))
	for apicall.Sleep(ctx, fillerInterval) == nil {
		signer.Expiry = n.clients.expiry()
		censor.Offer(time.Now(), signer.Batch(fillerTxs, 0, random))
	}
}
