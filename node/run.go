package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"grapevine/dissemination"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/text/logline"
)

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

// Run runs the node until ctx is done or a part fails. It closes all parts before it returns. If ctx is done, Run
// returns nil. Before that it refuses submissions, and waits up to 0.6 s until the transactions that it has
// acknowledged are in blocks.
//
// If Config.Dir, its ledger or its journal is deleted, moved or replaced, Run returns an error, and changes nothing more at that
// path. The ledger's files then stay open and locked until the process ends, since closing them would write there.
func (n *Node) Run(ctx context.Context) error {
	if n.startedOrClosed.Swap(true) {
		return ErrAlreadyRun
	}
	defer close(n.closed)

	// The parts outlast the caller's context, since the node needs them to leave the network in an orderly way.
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	g, partsCtx := errgroup.WithContext(running)
	g.Go(func() error {
		select {
		case <-ctx.Done():
		case <-n.runContext.Done(): // by Close
		case <-partsCtx.Done(): // a part has failed
			return nil
		}
		n.leave(partsCtx)
		cancel()
		return nil
	})

	n.startParts(func(name string, run func(context.Context) error) {
		g.Go(func() error { return runPart(partsCtx, name, run) })
	})
	n.running.Store(true)

	n.cfg.Logger.Info(logline.NodeStarted,
		"peer", n.host.ID(), "network", n.cfg.Genesis.ChainID, "genesis", n.cfg.Genesis.ID(),
		"height", n.ledger.Tip().Height, "orderer", n.isOrderer(), "mode", n.cfg.Protocol.Fresh.Mode,
		"addrs", n.host.Addrs(), "api", n.APIAddr(), "log_gossip", n.cfg.LogGossip, joinedAttr(n.joinedAt))
	if !n.host.HasPeersToDial() && !n.isOrderer() {
		n.cfg.Logger.Warn("no bootstrap peers: this peer connects to no other peer by itself, and is alone until another peer connects to it; set the address of a peer with --bootstrap, or use --mdns if other peers are on the same link")
	}
	if n.cfg.Genesis.Coding == 0 {
		n.cfg.Logger.Warn("the genesis has no erasure coding, so large blocks spread several times more slowly",
			"remedy", "only a new network can have it: create that with peer init, or set Genesis.Coding to genesis.ReedSolomon")
	}

	err := g.Wait()
	n.running.Store(false)
	err = cmp.Or(n.disk.Check(), err) // a lost home explains the failure of any part
	if errors.Is(err, errStopped) {
		err = nil
	} else { // logged before closing, which may cause more errors
		n.cfg.Logger.Error("node fails, and ends", "err", err)
	}

	closeErr := errors.Join(n.driver.EvidenceErr(), n.close())
	if !errors.Is(err, diskwatch.ErrLost) { // otherwise each part only repeats that
		err = errors.Join(err, closeErr)
	}
	n.cfg.Logger.Info(logline.NodeStopped, "height", n.ledger.Tip().Height, "err", err)
	return err
}

// runPart runs one part of a node. It always returns an error, so that the end of any part ends all others.
func runPart(ctx context.Context, name string, run func(context.Context) error) error {
	err := run(ctx)

	// The group keeps only the first error. If dissemination has failed, let that part return the cause.
	if errors.Is(err, dissemination.ErrStopped) {
		<-ctx.Done()
	}

	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return errStopped
}

// startParts calls part for each goroutine of the node.
func (n *Node) startParts(part func(name string, run func(context.Context) error)) {
	part("network", func(ctx context.Context) error { return n.host.Run(ctx, n.driver) })
	part("dissemination", n.driver.Run)
	part("state exchange", func(ctx context.Context) error { return runExchange(ctx, n) })
	part("census", n.updateMembers)
	part("catch-up", n.catchup.run)
	part("standing", n.updateStanding)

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
		part("verdicts", n.comparison.judge.Run)
		part("back-pressure", func(ctx context.Context) error { return n.pressure.run(ctx, n.app) })
	}
	if n.snapshots != nil {
		part("snapshots", n.snapshots.Run)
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
		// Await returns at once for a block that the ledger has, so an application that is behind would delay the stop.
		if ctx.Err() != nil {
			return nil
		}
		if err := n.ledger.Await(ctx, height, nil); err != nil {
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
