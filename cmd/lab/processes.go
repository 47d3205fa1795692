package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/local"
	"grapevine/testnet/outcome"
	"grapevine/testnet/processes"
	"grapevine/testnet/scenario"
)

// processRunner runs networks of peer processes.
type processRunner struct {
	dir      string        // directory with a subdirectory for each protocol's network; "": a temporary directory
	timeout  time.Duration // how long the peers may take to be ready
	binary   string        // path of the peer program; "": findPeer searches for it
	hasLinks bool          // the scenario's links are emulated
	warning  string        // about the last run
}

func (p *processRunner) addFlags(flags *pflag.FlagSet) {
	flags.Var(cli.Path(&p.dir), "dir", "processes: directory for the networks, with a subdirectory for each protocol (default: a temporary directory)")
	flags.DurationVar(&p.timeout, "timeout", time.Minute, "processes: how long the peers may take to be ready")
	flags.Var(cli.Path(&p.binary), "peer-binary", "processes: path of the peer program (default: peer in the directory of lab, else peer on PATH)")
	flags.BoolVar(&p.hasLinks, "links", false, "processes: emulate the scenario's links and their faults")
}

// Flags of lab run that only some worlds support.
var (
	processFlags = []string{"dir", "timeout", "peer-binary", "links"} // only in the world "processes"
	linkFlags    = []string{"warm", "bandwidth", "latency", "loss"}   // in all other worlds
)

// linksIgnored explains why the world "processes" does not support linkFlags.
const linksIgnored = "peers are on loopback, so the scenario's links are ignored without --links, and so is warm, since " + alwaysWarm

const alwaysWarm = "gossip brings all transactions to all pools before a block is made"

// checkFlags returns an error for flags that the simulation's world does not support.
func (s *simulation) checkFlags(given *pflag.FlagSet) error {
	unsupported, why := processFlags, "there are no processes"
	if s.world.name == scenario.Processes {
		unsupported, why = linkFlags, linksIgnored
		if hasLinks, _ := given.GetBool("links"); hasLinks {
			unsupported, why = []string{"warm"}, alwaysWarm
		}
	}
	if i := slices.IndexFunc(unsupported, given.Changed); i >= 0 {
		return cli.Usagef("--%[1]s means nothing in the world %[2]q, where %[3]s: leave --%[1]s out, or use another --world", unsupported[i], s.world.name, why)
	}
	return nil
}

// check refuses a plan that processes cannot play.
func (p *processRunner) check(plan *scenario.Plan, _ string) error {
	if p.hasLinks {
		return processes.WithLinks{}.Check(plan)
	}
	return processes.Check(plan)
}

// run runs a scenario with one protocol, in a network of peer processes.
func (p *processRunner) run(ctx context.Context, plan *scenario.Plan, protocol string, progress func(float64)) (*outcome.Outcome, error) {
	cfg := local.Config{Dir: filepath.Join(p.dir, protocol), Binary: p.binary, Patience: p.timeout}
	run := processes.Run
	if p.hasLinks {
		run = processes.WithLinks{Warn: func(message string) { p.warning = message }}.Run
	}
	o, err := run(ctx, cfg, plan, protocol, progress)
	return o, withExitCode(err)
}

// withExitCode adds an exit code to an error for a directory that is already in use. It does not change other errors.
func withExitCode(err error) error {
	if errors.Is(err, local.ErrThere) || errors.Is(err, local.ErrBusy) {
		return cli.Refused(err)
	}
	return err
}

// runSimulation calls run, which runs the simulation s, with a peer program and a directory. It adds their flags to
// the flags for a replay.
func (p *processRunner) runSimulation(cmd *cobra.Command, s *simulation, run func() error) error {
	if p.binary != "" {
		s.replayFlags = append(s.replayFlags, "--peer-binary", p.binary)
	}
	if p.dir != "" {
		for _, protocol := range s.plan.Protocols { // all directories are checked before the first run
			if err := local.Vacant(filepath.Join(p.dir, protocol)); err != nil {
				return withExitCode(err)
			}
		}
		s.replayFlags = append(s.replayFlags, "--dir", p.dir)
	}
	if p.hasLinks {
		s.replayFlags = append(s.replayFlags, "--links")
	}

	return p.withDir("lab-run-", func() error {
		if !p.hasLinks {
			fmt.Fprintln(cmd.ErrOrStderr(), linksIgnored)
		}
		err := run()
		if p.warning != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning: "+p.warning)
		}
		return err
	})
}

// withDir finds the peer program, and calls do. If no directory was given, it makes a temporary one, whose name
// begins with tempPrefix, and removes it unless do fails. An error of do gets the path of the directory.
func (p *processRunner) withDir(tempPrefix string, do func() error) (err error) {
	if p.binary, err = p.findPeer(); err != nil {
		return err
	}
	temporary := p.dir == ""
	if temporary {
		if p.dir, err = os.MkdirTemp("", tempPrefix); err != nil {
			return fmt.Errorf("making a directory for the networks: %w", err)
		}
	}
	if err := do(); err != nil {
		return fmt.Errorf("%w\nthe peers' files, logs included, are in %s", withExitCode(err), p.dir)
	}
	if temporary {
		return os.RemoveAll(p.dir)
	}
	return nil
}

// findPeer returns the path of the peer program. It looks at --peer-binary, then in the directory of lab, and then
// on PATH.
func (p *processRunner) findPeer() (string, error) {
	if p.binary != "" {
		path, err := exec.LookPath(p.binary)
		if err != nil {
			return "", cli.NotFound(fmt.Errorf("--peer-binary: %w: want the path of the peer program, which go build ./cmd/peer makes", err))
		}
		return filepath.Abs(path)
	}
	lab, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("finding this program, to look for peer beside it: %w", err)
	}
	beside := filepath.Join(filepath.Dir(lab), "peer")
	for _, candidate := range []string{beside, "peer"} {
		if path, err := exec.LookPath(candidate); err == nil {
			return filepath.Abs(path)
		}
	}
	return "", cli.NotFound(fmt.Errorf("there is no program %s, nor peer on PATH: build it with go build -o %s ./cmd/peer, or name one with --peer-binary",
		beside, cli.ShellQuoted(beside)))
}
