package leaderfaults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"grapevine/internal/client/apicall"
	"grapevine/testnet/local"
)

// Kind is a kind of fault of the leader.
type Kind string

// The kinds.
const (
	Killed     Kind = "killed"    // SIGKILL
	Paused     Kind = "paused"    // SIGSTOP: its connections stay open
	HungDisk   Kind = "hung disk" // the file system of its home is frozen; this takes root
	Restored   Kind = "restored"  // killed, and started at once with an old copy of its home, orderer.wal included
	RunTwice   Kind = "run twice" // a second process starts with a copy of its home
	Censor     Kind = "censor"    // replaced by a program that leaves one sender out
	FullCensor Kind = "full censor"
	Stopped    Kind = "planned stop" // SIGTERM
)

// Kinds returns all kinds. FullCensor is a Censor that fills its blocks with its own transactions.
func Kinds() []Kind {
	return []Kind{Killed, Paused, HungDisk, Restored, RunTwice, Censor, FullCensor, Stopped}
}

const (
	// Every longEvery'th pause and hung disk lasts for longFault, so that time-outs of connections and of the disk expire too.
	longEvery = 10
	longFault = 12 * time.Second
	// twinLife is how long a second process may run. It usually finds the first one, and exits.
	twinLife = 10 * time.Second
)

// Fault is one fault, and what came of it.
type Fault struct {
	Kind   Kind
	Number int // from 1, with the planned stops
	Leader int
	// NextBlock is the time from the fault until a block that was made after it is at all peers that are no orderers. The block has to be
	// by another orderer, unless the leader was restored or runs twice.
	NextBlock time.Duration
	Slowest   time.Duration // the longest wait among the transactions that waited between this fault and the next
	Took      time.Duration // until the network had recovered
	// Missed reports that the fault did not take effect: a censor made no block or included its victim, or a second process was too slow to join.
	Missed bool

	began  time.Duration
	isLong bool
}

// inject injects a fault, and ends it when the chain has continued.
func (n *network) inject(ctx context.Context, f *Fault) error {
	// A transaction that only the leader has acknowledged would be lost with its journal, or wait as long as the fault lasts. No
	// protocol can prevent that, so before such faults the clients move to other peers.
	if f.Kind == Restored || f.isLong {
		defer n.clients.avoid(nobody)
		n.clients.avoid(f.Leader)
		if err := n.clients.awaitCommitted(ctx); err != nil {
			return err
		}
		f.began = n.clients.now()
	}
	switch f.Kind {
	case Killed:
		return n.endLeader(ctx, f, syscall.SIGKILL)
	case Stopped:
		return n.endLeader(ctx, f, syscall.SIGTERM)
	case Paused:
		return n.whilePaused(f.Leader, func() error { return n.outlast(ctx, f) })
	case HungDisk:
		return n.disks[f.Leader].whileFrozen(func() error { return n.outlast(ctx, f) })
	case Restored:
		return n.restore(ctx, f)
	case RunTwice:
		return n.runTwice(ctx, f)
	case Censor, FullCensor:
		return n.censor(ctx, f)
	}
	return fmt.Errorf("there is no kind of fault %q", f.Kind)
}

// awaitSuccessor waits for a block by another orderer.
func (n *network) awaitSuccessor(ctx context.Context, f *Fault) (err error) {
	f.NextBlock, err = n.clients.awaitBlock(ctx, f.began, f.Leader)
	return err
}

// outlast waits until the chain has continued without the leader, and for a long fault longer.
func (n *network) outlast(ctx context.Context, f *Fault) error {
	if err := n.awaitSuccessor(ctx, f); err != nil || !f.isLong {
		return err
	}
	return apicall.Sleep(ctx, f.began+longFault-n.clients.now())
}

func (n *network) signal(i int, s syscall.Signal) error {
	p := n.Peers[i].Process
	if running, err := p.Running(); !running {
		return errors.Join(err, fmt.Errorf("peer %d has exited: see %s", i, n.Peers[i].Log()))
	}
	return syscall.Kill(p.PID, s)
}

func (n *network) whilePaused(i int, do func() error) error {
	if err := n.signal(i, syscall.SIGSTOP); err != nil {
		return err
	}
	return errors.Join(do(), n.signal(i, syscall.SIGCONT))
}

// restart starts a peer as soon as its process has ended.
func (n *network) restart(ctx context.Context, i int) error {
	err := await(ctx, func() error {
		running, err := n.Peers[i].Process.Running()
		if running {
			return fmt.Errorf("peer %d does not exit", i)
		}
		return err
	})
	if err == nil {
		_, err = n.Start([]int{i})
	}
	return err
}

func (n *network) endLeader(ctx context.Context, f *Fault, s syscall.Signal) error {
	if err := n.signal(f.Leader, s); err != nil {
		return err
	}
	if err := n.awaitSuccessor(ctx, f); err != nil {
		return err
	}
	return n.restart(ctx, f.Leader)
}

// restore replaces the leader's home by an old copy. The replaced home is the old copy of the next time.
func (n *network) restore(ctx context.Context, f *Fault) (err error) {
	if err := n.Kill([]int{f.Leader}); err != nil {
		return err
	}
	if err := n.disks[f.Leader].swapHome(); err != nil {
		return err
	}
	if err := n.restart(ctx, f.Leader); err != nil {
		return err
	}
	f.NextBlock, err = n.clients.awaitBlock(ctx, f.began, nobody)
	return err
}

// runTwice starts a clone of the leader on other ports.
func (n *network) runTwice(ctx context.Context, f *Fault) (err error) {
	d := n.disks[f.Leader]
	if err := n.whilePaused(f.Leader, func() error { return d.copyHome(twinCopy) }); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(d.path(twinCopy))) }()
	ports, err := local.FreePorts(1)
	if err != nil {
		return err
	}
	life, cancel := context.WithTimeout(ctx, twinLife)
	defer cancel()
	listen := fmt.Sprintf("/ip4/127.0.0.1/udp/%[1]d/quic-v1,/ip4/127.0.0.1/tcp/%[1]d", ports[0])
	twin := exec.CommandContext(life, n.Binary, "start", "--home", d.path(twinCopy), "--listen", listen, "--api", "off")
	log, err := twin.CombinedOutput()
	const exitRefused = 5 // another node has the identity
	if life.Err() == nil && twin.ProcessState.ExitCode() != exitRefused {
		return errors.Join(fmt.Errorf("the second process has ended for another reason than its identity:\n%s", log), err)
	}
	f.Missed = !bytes.Contains(log, []byte(`"host runs"`))
	f.NextBlock, err = n.clients.awaitBlock(ctx, f.began, nobody)
	return err
}
