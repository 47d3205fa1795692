// Package leaderfaults runs seven real peers with four orderers under load, and makes one leader after another faulty. Afterwards it checks
// the ledgers, the time that transactions took, and the clients' history.
//
// This package is for contributors.
//
//	run.go      the network, and the sequence of faults
//	faults.go   the kinds of fault
//	censor.go   an embedded node that leaves one sender out
//	disks.go    file systems that can hang, and copies of homes
//	clients.go  the load, and a reader of the stream at each peer
//	result.go   the figures, and their bounds
//
// The leader is killed with SIGKILL, paused with SIGSTOP, or restarted from an old copy of its home. Or its file system is frozen with
// fsfreeze, a second process starts with a copy of its home, or it censors one of four senders. Each fault ends as soon as the chain
// continues, except that every tenth pause or freeze lasts 12 s.
//
// Clients try another peer after a refusal, or after one second without an answer. They never resubmit an acknowledged transaction. If
// only the leader holds a transaction, restoring an old copy could lose it, and a 12 s fault could delay it. Clients therefore avoid
// the leader just before these faults.
//
// No operator acts: a process that has ended is started again without flags, as a service manager would. A fault lasts at least until
// the chain has continued, so its end cannot be the remedy.
package leaderfaults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"grapevine/api"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/local"
	"grapevine/testnet/traffic"
)

const (
	peers    = 7
	orderers = 4 // the first peers
	// patience bounds every wait. It is no bound of the check, and long enough for a busy machine.
	patience = time.Minute
	poll     = 10 * time.Millisecond
)

// Config configures a run.
type Config struct {
	Network local.Config // without Peers and Orderers
	Kinds   []Kind       // taken in turn
	Faults  int          // planned stops do not count, unless there is no other kind
	Rate    int          // transactions per second
	// Progress, unless it is nil, is called after each fault.
	Progress func(Fault)
}

// network is a running network with its clients.
type network struct {
	*local.Session
	apis    []traffic.Peer
	disks   []*disk // by orderer
	clients *clients
}

// Run creates a network and injects the faults. When it returns, all processes have ended and nothing is mounted. If the network does not
// recover from a fault, it returns the figures so far with an error.
func Run(ctx context.Context, cfg Config) (res Result, err error) {
	cfg.Network.Peers, cfg.Network.Orderers = peers, orderers
	session, err := local.Begin(cfg.Network)
	if err != nil {
		return res, err
	}
	n := &network{Session: session}
	defer func() { err = errors.Join(err, n.close(err != nil || len(res.Problems) > 0)) }()
	if err := n.open(ctx, slices.Contains(cfg.Kinds, HungDisk)); err != nil {
		return res, err
	}
	if n.clients, err = startClients(ctx, n.Network, n.apis, cfg.Rate); err != nil {
		return res, err
	}
	defer n.clients.close()
	res.Faults, err = n.injectAll(ctx, cfg)
	if err == nil {
		res.Problems, err = n.finish(ctx, &res)
	}
	res.addLatencies(n.clients.waits())
	return res, err
}

// open gives each orderer its disk, and starts the peers.
func (n *network) open(ctx context.Context, mayHang bool) error {
	for _, p := range n.Peers {
		n.apis = append(n.apis, traffic.Peer{Name: p.Name(), Client: api.Dial(p.API)})
	}
	for _, p := range n.Peers[:orderers] {
		d := &disk{peer: p, dir: filepath.Join(filepath.Dir(p.Home), fmt.Sprintf("orderer-%d", p.Index))}
		n.disks = append(n.disks, d)
		if err := d.create(mayHang); err != nil {
			return err
		}
	}
	starts, err := n.Start(n.All())
	if err != nil {
		return err
	}
	return n.Await(ctx, starts)
}

// close ends the processes, and unmounts the disks. It keeps their images if they may help to find a defect.
func (n *network) close(keepImages bool) error {
	for _, p := range n.apis {
		p.Client.Close()
	}
	_, err := n.End(10 * time.Second)
	for _, d := range n.disks {
		err = errors.Join(err, d.close(keepImages))
	}
	return err
}

// injectAll injects one fault after another, each when the network has recovered from the last.
func (n *network) injectAll(ctx context.Context, cfg Config) (faults []Fault, err error) {
	if err := n.recover(ctx); err != nil {
		return nil, err
	}
	if slices.Contains(cfg.Kinds, Restored) {
		for i, d := range n.disks {
			if err := n.whilePaused(i, func() error { return d.copyHome(oldCopy) }); err != nil {
				return nil, err
			}
		}
	}
	for i, counted := 0, 0; counted < cfg.Faults; i++ {
		if err := apicall.Sleep(ctx, rand.N(200*time.Millisecond)); err != nil { // any phase of a block
			return faults, err
		}
		f := Fault{Kind: cfg.Kinds[i%len(cfg.Kinds)], Number: i + 1, Leader: n.clients.producer(), began: n.clients.now()}
		f.isLong = (f.Kind == Paused || f.Kind == HungDisk) && i/len(cfg.Kinds)%longEvery == longEvery-1
		if err = n.inject(ctx, &f); err == nil {
			err = n.recover(ctx)
		}
		if err != nil {
			return faults, fmt.Errorf("fault %d (%s, peer %d): %w", f.Number, f.Kind, f.Leader, err)
		}
		f.Took = n.clients.now() - f.began
		if faults = append(faults, f); cfg.Progress != nil {
			cfg.Progress(f)
		}
		if f.Kind != Stopped || len(cfg.Kinds) == 1 {
			counted++
		}
	}
	return faults, nil
}

// recover waits until no peer is faulty: all are ready, are neighbours of all others, and have streamed a new block.
func (n *network) recover(ctx context.Context) error {
	height := n.clients.height() + 1
	return await(ctx, func() error {
		for i := range n.Peers {
			if running, err := n.Peers[i].Process.Running(); !running {
				return errors.Join(err, fmt.Errorf("peer %d has exited: see %s", i, n.Peers[i].Log()))
			}
			if got := n.clients.heightAt(i); got < height {
				return fmt.Errorf("peer %d has streamed block %d, want %d", i, got, height)
			}
		}
		return n.checkReady(ctx)
	})
}

// checkReady returns an error unless all peers are ready and connected to each other.
func (n *network) checkReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	states, err := ledgers.Statuses(ctx, n.apis)
	if err != nil {
		return err
	}
	for i, s := range states {
		if !s.Ready || s.Neighbours < peers-1 {
			return errors.Join(fmt.Errorf("peer %d has %d neighbours, and is ready: %t %s", i, s.Neighbours, s.Ready, s.Reason), apicall.Sleep(ctx, 5*poll))
		}
	}
	return nil
}

// finish ends the load, and checks the ledgers and the history.
func (n *network) finish(ctx context.Context, res *Result) (problems []string, err error) {
	n.clients.setHeld(true)
	if err := n.clients.awaitCommitted(ctx); err != nil {
		problems = append(problems, err.Error())
	}
	if err := ledgers.Quiet(ctx, n.apis, patience, func(uint32) {}); err != nil {
		return problems, err
	}
	agreed, err := ledgers.Agree(ctx, n.apis, patience)
	if err != nil {
		return problems, err
	}
	if !agreed.OK() {
		problems = append(problems, "the ledgers differ: "+strings.Join(agreed.Problems, "; "))
	}
	if err := ledgers.Each(n.apis, func(i int, _ ledgers.Peer) error { return n.clients.readAll(ctx, i, agreed.Height) }); err != nil {
		return problems, err
	}
	began := time.Now()
	if res.Operations, err = n.clients.history.Check(); err != nil {
		problems = append(problems, err.Error())
	}
	res.Blocks, res.Checked = agreed.Height, time.Since(began)
	return problems, nil
}

// await waits until a check passes. When patience ends, it returns the check's error.
func await(ctx context.Context, check func() error) error {
	for began := time.Now(); ; {
		err := check()
		if err == nil {
			return nil
		}
		if time.Since(began) > patience {
			return fmt.Errorf("after %v: %w", patience, err)
		}
		if err := apicall.Sleep(ctx, poll); err != nil {
			return err
		}
	}
}
