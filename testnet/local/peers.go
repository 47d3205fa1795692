package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/suggest"
)

// changePeers is change for an action on several peers. It does nothing unless all of them exist and pass a check.
func changePeers(dir string, peers []int, check func(*Network, Peer) error, act func(*Network) error) error {
	return change(dir, func(n *Network) error {
		for at, i := range peers {
			p, err := n.Peer(i)
			if err != nil {
				return err
			}
			if slices.Contains(peers[:at], i) {
				return errkind.Usagef("%s is named twice", p.Name())
			}
			if err := check(n, p); err != nil {
				return err
			}
		}
		return act(n)
	})
}

// advice returns the advice to start or to resume a peer.
func (n *Network) advice(verb string, p Peer) string {
	return fmt.Sprintf("%[1]s it with peer testnet %[1]s %d --dir %s", verb, p.Index, suggest.Quote(n.dir))
}

// checkRunning returns an error unless a peer has a process, which may be paused.
func (n *Network) checkRunning(p Peer) error {
	running, err := p.Process.Running()
	if err != nil || running {
		return err
	}
	return fmt.Errorf("%s %w: %s", p.Name(), ErrNotRunning, n.advice("start", p))
}

// checkActive returns an error if a peer is down, or anybody has suspended it.
func (n *Network) checkActive(p Peer) error {
	if p.Process.isSuspended() {
		return errkind.Refusedf("%s is paused: %s", p.Name(), n.advice("resume", p))
	}
	return n.checkRunning(p)
}

func (n *Network) checkSuspended(p Peer) error {
	if n.checkActive(p) == nil {
		return fmt.Errorf("%s is not paused, but %w", p.Name(), ErrRunning)
	}
	return n.checkRunning(p)
}

// checkStartable returns an error unless a peer or its application is down.
func (n *Network) checkStartable(p Peer) error {
	if err := n.errCopyRunning(); err != nil {
		return err
	}
	if p.Paused() {
		return fmt.Errorf("%s is %w, but paused: %s", p.Name(), ErrRunning, n.advice("resume", p))
	}

	running, err := p.Process.Running()
	if err != nil {
		return err
	}
	appRunning, err := p.App.Process.Running()
	if err != nil {
		return err
	}
	if running && (appRunning || n.AppCommand == "") {
		return fmt.Errorf("%s is %w as process %d", p.Name(), ErrRunning, p.Process.PID)
	}
	return nil
}

// Start starts peer i of the network in dir, with additional flags for peer start. It also starts or restarts the
// peer's application, or starts only that if the peer runs. It returns when the peer is ready, and has the blocks that it has missed.
func Start(ctx context.Context, dir string, i int, patience time.Duration, flags ...string) error {
	return StartPeers(ctx, dir, []int{i}, patience, flags...)
}

// StartPeers is Start for several peers. It starts all before it waits, since they may need each other for a quorum.
func StartPeers(ctx context.Context, dir string, peers []int, patience time.Duration, flags ...string) error {
	var network *Network
	var starts []*Started
	err := changePeers(dir, peers, (*Network).checkStartable, func(n *Network) error {
		network = n
		if err := n.findBinary(); err != nil {
			return err
		}

		for _, i := range peers {
			s, err := n.restart(ctx, i, flags)
			if err != nil {
				return err
			}
			starts = append(starts, s)
		}
		return nil
	})
	if err != nil {
		return err
	}

	// The network is unlocked, so that other commands can start the peers that these wait for.
	return network.awaitCaughtUp(ctx, starts, func() int { return 1 }, patience)
}

// findBinary turns to this executable, which is a peer program too, if the network's program was moved or deleted.
func (n *Network) findBinary() error {
	if _, err := os.Stat(n.Binary); err == nil {
		return nil
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("finding the peer program: %w", err)
	}
	n.Binary = binary
	return nil
}

// restart starts a peer, or only its application, and records that.
func (n *Network) restart(ctx context.Context, i int, flags []string) (*Started, error) {
	kind := actionlog.Start
	if n.checkRunning(n.Peers[i]) == nil {
		kind = actionlog.StartApp
		n.Peers[i].awaitAppMissed(ctx)
	}
	if err := n.record(kind, i); err != nil {
		return nil, err
	}

	s, err := n.start(i, flags...)
	return s, errors.Join(err, n.save())
}

// awaitCaughtUp waits until started peers are ready, have the others' blocks, and know as many living members as living returns.
func (n *Network) awaitCaughtUp(ctx context.Context, starts []*Started, living func() int, patience time.Duration) error {
	waiting, cancel := context.WithTimeoutCause(ctx, patience, timedOut(patience))
	defer cancel()

	for _, s := range starts {
		s.minHeight = n.chainHeight(waiting, s.Peer.Index) // a node calls itself ready when it is still a few blocks behind
		err := s.await(waiting, living)
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted: %s is still starting; peer testnet status --dir %s shows its state", s.Peer.Name(), suggest.Quote(n.dir))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Kill ends peer i of the network in dir by SIGKILL, without a graceful stop. It returns when the
// process is gone.
func Kill(dir string, i int) error { return KillPeers(dir, []int{i}) }

// KillPeers is Kill for several peers at once.
func KillPeers(dir string, peers []int) error {
	return changePeers(dir, peers, (*Network).checkRunning, func(n *Network) error { return n.kill(peers...) })
}

// Stop is Down for some of the running peers, and their applications.
func Stop(dir string, peers []int, patience time.Duration) ([]Stopped, error) {
	var stopped []Stopped
	err := changePeers(dir, peers, (*Network).checkRunning, func(n *Network) (err error) {
		stopped, err = n.stop(peers, patience)
		return err
	})
	return stopped, err
}

// Pause suspends peers of the network in dir by SIGSTOP. Their sockets stay open, and their applications continue.
func Pause(dir string, peers []int) error {
	return changePeers(dir, peers, (*Network).checkActive, func(n *Network) error {
		errs := []error{n.record(actionlog.Pause, peers...), n.signal(peers, syscall.SIGSTOP)}
		for _, i := range peers {
			errs = append(errs, n.awaitPaused(n.Peers[i]))
		}
		return errors.Join(errs...)
	})
}

// Paused says whether Pause has suspended the peer. Commands leave such a peer out. They still ask one that something else has
// suspended, so that checks do not pass without it.
func (p Peer) Paused() bool {
	if !p.Process.isSuspended() {
		return false
	}

	actions, _ := actionlog.Read(filepath.Dir(p.Home)) // at worst, the peer is asked in vain
	for _, a := range slices.Backward(actions) {
		isAboutProcess := a.Kind == actionlog.Pause || a.Kind == actionlog.Resume || a.Kind == actionlog.Start
		if isAboutProcess && slices.Contains(a.Peers, p.Index) {
			return a.Kind == actionlog.Pause
		}
	}
	return false
}

// awaitPaused waits for the effect of SIGSTOP, which a process takes only when it next runs.
func (n *Network) awaitPaused(p Peer) error {
	deadline := time.Now().Add(killPatience)
	for n.checkActive(p) == nil {
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: process %d still runs %v after SIGSTOP", p.Name(), p.Process.PID, killPatience)
		}
		time.Sleep(pollEvery)
	}
	return nil
}

// Resume lets paused peers continue. It does not wait until they have the blocks that they have missed.
func Resume(dir string, peers []int) error {
	return changePeers(dir, peers, (*Network).checkSuspended, func(n *Network) error {
		return errors.Join(n.record(actionlog.Resume, peers...), n.signal(peers, syscall.SIGCONT))
	})
}

// signal sends a signal to each given peer that is running.
func (n *Network) signal(peers []int, s syscall.Signal) error {
	var errs []error
	for _, i := range peers {
		errs = append(errs, n.Peers[i].Process.signal(s))
	}
	return errors.Join(errs...)
}
