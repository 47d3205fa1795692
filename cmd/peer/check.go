package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/admin/check"
	"grapevine/internal/p2p/emulation"
)

const checkHelp = `Check a peer and its network, before its first start or beside the running peer. The
command changes nothing, prints no secret, and takes less than 30 s. Run it on the peer's
machine, as its user.

It examines the home, the disk, the API's certificate, the application, and the addresses.
It connects to each orderer and bootstrap peer over QUIC and TCP, compares the clocks, and
asks these peers whether they reach this one and each other. If the peer is stopped, the
command uses its ports for some seconds, so start the peer afterwards.

Each line says what was tried, what came of it, and if necessary the next step. The exit
code is 6 if a line says FAIL, and otherwise 0, also with warnings.

The command reads the settings as peer start does. If you start the peer with flags for
settings, such as --listen, give the same flags here.`

// checkReport is the output of peer check.
type checkReport struct {
	Checks   check.Lines `json:"checks"`
	Failures int         `json:"failures"`
	Warnings int         `json:"warnings"`
}

func peerCheckCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check --home DIR",
		Short: "Check a peer and its network, and name what is wrong",
		Long:  checkHelp,
		Example: `  peer check --home alice
  peer check --dir .testnet --peer 1
  peer check --home alice -o json | jq '.checks[] | select(.level == "fail")'`,
		Args: cobra.NoArgs,
	}
	at := &target{cmd: cmd, peer: "0", dir: dirFlag(cmd)}
	homeFlag(cmd, &at.home)
	cmd.Flags().Lookup("dir").Usage = "check a peer of the testnet in this directory, instead of --home"
	at.addPeerFlag()
	out := cli.OutputFlag(cmd)

	s := defaultSettings()
	s.addFlags(cmd.Flags())
	for _, row := range s.table() {
		cmd.Flags().Lookup(row.flag()).Hidden = true // the help of peer start has them
	}

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		home, err := at.selectedHome()
		if err != nil {
			return err
		}
		if _, err := os.Stat(home); err != nil {
			return notFoundIfMissing(fmt.Errorf("--home: %w: name a directory that peer init has made", err))
		}

		lines := runChecks(cmd, s, home)
		if err := context.Cause(cmd.Context()); err != nil {
			return err
		}

		r := checkReport{lines, lines.Count(check.Fail), lines.Count(check.Warn)}
		if err := out.Print(cmd, r, r.table); err != nil || r.Failures == 0 {
			return err
		}
		return cli.CheckFailed(fmt.Errorf("%d of %d checks failed", r.Failures, len(lines)))
	}
	return cmd
}

// selectedHome returns the directory of --home, or the home of a testnet's peer.
func (t *target) selectedHome() (string, error) {
	given := t.cmd.Flags().Changed
	if !given("dir") && !given("peer") {
		return t.home, checkHome(t.home)
	}
	if given("home") {
		return "", cli.Usagef("--home and a testnet's peer: select the node in one way")
	}

	n, err := openNetwork(*t.dir)
	if err != nil {
		return "", err
	}
	defer n.close()
	i, err := n.peer(t.cmd.Context(), t.peer)
	if err != nil {
		return "", err
	}
	return n.Peers[i].Home, nil
}

func runChecks(cmd *cobra.Command, s *settings, home string) check.Lines {
	cfg, err := s.loadHome(home, cmd.Flags())
	if err == nil {
		err = checkSettings(home, cfg)
	}
	if err != nil {
		return check.Unusable(home, err)
	}
	agent, err := s.agentOf(home, cfg.Key, filepath.Join(home, keyFile))
	if err != nil {
		return check.Unusable(home, err)
	}

	for _, warning := range s.Ambiguous {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}

	link, _ := emulation.Find(home, genesis.PeerID(cfg.Key.Public()), cfg.Listen) // peer start reports errors
	if cli.Terminal(os.Stderr) {
		fmt.Fprintln(cmd.ErrOrStderr(), "checking, which takes up to 30 s if peers do not answer")
	}
	redirectStandardLog(slog.New(slog.DiscardHandler), func(failure error) { fmt.Fprintln(cmd.ErrOrStderr(), "peer check:", failure) })
	return check.Run(cmd.Context(), check.Peer{Config: cfg, AppAddress: s.App, Agent: agent, HasEmulatedLink: link != nil})
}

// table prints each remedy once, with a number by which later lines refer to it.
func (r checkReport) table(w io.Writer) {
	var remedies []string
	for _, l := range r.Checks {
		level := string(l.Level)
		if l.Level == check.Warn || l.Level == check.Fail {
			level = strings.ToUpper(level)
		}
		fmt.Fprintf(w, "%s\t%s\t%s: %s", level, l.Topic, l.Tried, l.Result)

		if earlier := slices.Index(remedies, l.Next); earlier >= 0 {
			fmt.Fprintf(w, "; see [%d]", earlier+1)
		} else if l.Next != "" {
			remedies = append(remedies, l.Next)
			fmt.Fprintf(w, "\n\t\tnext: [%d] %s", len(remedies), l.Next)
		}
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "\nfailures: %d, warnings: %d\n", r.Failures, r.Warnings)
}
