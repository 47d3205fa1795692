package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/check"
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
  peer check --home alice -o json | jq '.checks[] | select(.level == "fail")'`,
		Args: cobra.NoArgs,
	}
	var home string
	homeFlag(cmd, &home)
	out := cli.OutputFlag(cmd)

	s := defaultSettings()
	s.addFlags(cmd.Flags())
	for _, row := range s.table() {
		cmd.Flags().Lookup(row.flag()).Hidden = true // the help of peer start has them
	}

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkHome(home); err != nil {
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

func runChecks(cmd *cobra.Command, s *settings, home string) check.Lines {
	cfg, err := s.loadHome(home, cmd.Flags())
	if err == nil {
		err = checkSettings(home, cfg)
	}
	if err != nil {
		return check.Unusable(home, err)
	}

	if cli.Terminal(os.Stderr) {
		fmt.Fprintln(cmd.ErrOrStderr(), "checking, which takes up to 30 s if peers do not answer")
	}
	redirectStandardLog(slog.New(slog.DiscardHandler))
	return check.Run(cmd.Context(), check.Peer{Config: cfg, AppAddress: s.App})
}

func (r checkReport) table(w io.Writer) {
	for _, l := range r.Checks {
		level := string(l.Level)
		if l.Level == check.Warn || l.Level == check.Fail {
			level = strings.ToUpper(level)
		}
		fmt.Fprintf(w, "%s\t%s\t%s: %s\n", level, l.Topic, l.Tried, l.Result)
		if l.Next != "" {
			fmt.Fprintf(w, "\t\tnext: %s\n", l.Next)
		}
	}
	fmt.Fprintf(w, "\nfailures: %d, warnings: %d\n", r.Failures, r.Warnings)
}
