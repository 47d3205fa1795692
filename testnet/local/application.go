package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"grapevine/api"
	"grapevine/internal/app/abci"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/suggest"
)

// App is the ABCI application of a testnet's peer.
type App struct {
	Address string  `json:"address"` // on which it listens, as in the setting app
	Dir     string  `json:"dir"`     // for its state
	Process Process `json:"process"` // the leader of its process group; zero: it was stopped, or never started
	// GRPC and REST are the values of {grpc} and {rest}, as HOST:PORT; empty: no command has had that placeholder.
	GRPC string `json:"grpc,omitempty"`
	REST string `json:"rest,omitempty"`
}

// Log returns the path of the file with the application's output.
func (a App) Log() string { return a.Dir + ".log" }

// The placeholders in the command of an application.
const (
	addressPlaceholder = "{address}"
	dirPlaceholder     = "{dir}"
	gatewayPlaceholder = "{gateway}"
	grpcPlaceholder    = "{grpc}"
	restPlaceholder    = "{rest}"
)

// appDirName returns the name of an application's directory in the testnet's directory.
func appDirName(i int) string { return fmt.Sprintf("app-%d", i) }

// setAppCommand sets the command that starts the applications. It will run in the current working directory, whichever shell starts
// them later.
func (n *Network) setAppCommand(command string) (err error) {
	n.AppCommand = command
	n.AppWorkDir, err = os.Getwd()
	return errors.Join(err, n.chooseServicePorts())
}

// appCommandOf returns the command that starts a peer's application.
func (n *Network) appCommandOf(p Peer) string {
	return strings.NewReplacer(
		addressPlaceholder, p.App.Address,
		dirPlaceholder, suggest.Quote(p.App.Dir),
		gatewayPlaceholder, p.API,
		grpcPlaceholder, p.App.GRPC,
		restPlaceholder, p.App.REST,
	).Replace(n.AppCommand)
}

// checkAppsVacant returns an error if an application's directory exists, since it would have another chain's state.
func (n *Network) checkAppsVacant() error {
	for _, p := range n.Peers {
		if _, err := os.Lstat(p.App.Dir); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s exists, and %w: delete it, or give another --dir", p.App.Dir, ErrStrange)
		}
	}
	return nil
}

// startApp starts the application of peer i, if there is one. If the application runs and the peer does not, it restarts the application,
// which may hold a block that the peer's last run has not committed.
func (n *Network) startApp(i int) (s startedApp, err error) {
	a := &n.Peers[i].App
	peerRuns, _ := n.Peers[i].Process.Running()
	if running, err := a.Process.Running(); n.AppCommand == "" || running && peerRuns || err != nil {
		return s, err
	}
	if err := errors.Join(a.signal(syscall.SIGTERM), a.awaitOrKill(appPatience)); err != nil {
		return s, err
	}
	if !peerRuns && runtime.GOOS != "linux" { // there the peer finds it out
		if err := abci.Restarted(filepath.Join(n.Peers[i].Home, homefile.ABCINotes)); err != nil {
			return s, err
		}
	}
	if err := n.prepareAppDir(n.Peers[i]); err != nil {
		return s, err
	}
	command := n.appCommandOf(n.Peers[i])
	// With the trap, the shell outlives its child at SIGTERM, so its end is that of the application.
	script := "trap exit TERM; cd " + suggest.Quote(n.AppWorkDir) + " || exit\n" + command
	s.log = fileSize(a.Log())
	a.Process, s.ended, err = launch("sh", []string{"-c", script}, peerEnvironment(len(n.Peers)), a.Log())
	return s, err
}

// awaitAppMissed waits until a running peer has noticed that its application is gone, which takes an idle one up to a second. Before that,
// its readiness says nothing about a new application. It gives up if the peer does not answer, or if another process serves it.
func (p Peer) awaitAppMissed(ctx context.Context) {
	const patience = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	client := api.Dial(p.API)
	defer client.Close()
	for ; ; time.Sleep(pollEvery) {
		if status, err := client.Status(ctx); err != nil || status.App.GetProblem() != "" {
			return
		}
	}
}

// startedApp is an application that this process has started.
type startedApp struct {
	ended <-chan struct{}
	log   int64 // size of its log before the start, in bytes
}

// KillApp ends the application of peer i of the network in dir by SIGKILL. The peer continues to run.
func KillApp(dir string, i int) error {
	return change(dir, func(n *Network) error {
		if _, err := n.Peer(i); err != nil {
			return err
		}
		if n.AppCommand == "" {
			return fmt.Errorf("an application %w in the testnet in %s, which was made without --app", ErrNotRunning, dir)
		}
		running, err := n.Peers[i].App.Process.Running()
		if err != nil {
			return err
		}
		if !running {
			return fmt.Errorf("the application of %s %w: start it with peer testnet start %d --dir %s", n.Peers[i].Name(), ErrNotRunning, i, suggest.Quote(n.dir))
		}
		return errors.Join(n.record(actionlog.KillApp, i), n.Peers[i].App.kill())
	})
}

// signal sends a signal to the application's process group, since its leader may be a shell, or go run. A group's ID is not reused
// while its leader runs.
func (a *App) signal(s syscall.Signal) error {
	if running, err := a.Process.Running(); !running || err != nil {
		return err
	}
	if err := syscall.Kill(-a.Process.PID, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("process group %d: sending %v: %w", a.Process.PID, s, err)
	}
	return nil
}

func (a *App) kill() error {
	if err := a.signal(syscall.SIGKILL); err != nil {
		return err
	}
	if gone, err := a.Process.await(killPatience); err != nil || !gone {
		return errors.Join(err, fmt.Errorf("the application's process %d is still there %v after SIGKILL", a.Process.PID, killPatience))
	}
	a.Process = Process{}
	return nil
}

// appPatience is how long an application may take to stop before its restart.
const appPatience = 10 * time.Second

// awaitOrKill waits for the end of the application, and sends SIGKILL when patience ends.
func (a *App) awaitOrKill(patience time.Duration) error {
	_, err := a.Process.await(patience)
	return errors.Join(err, a.kill())
}

// stopApps sends SIGTERM to the applications of peers, and SIGKILL to those that still run when patience ends.
func (n *Network) stopApps(peers []int, patience time.Duration) error {
	deadline := time.Now().Add(patience)
	var errs []error
	for _, i := range peers {
		errs = append(errs, n.Peers[i].App.signal(syscall.SIGTERM))
	}
	for _, i := range peers {
		errs = append(errs, n.Peers[i].App.awaitOrKill(time.Until(deadline)))
	}
	return errors.Join(errs...)
}
