package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
)

// healthResult is the output of peer health.
type healthResult struct {
	Ready  bool   `json:"ready"`
	Reason string `json:"reason,omitempty"` // why the peer is not ready
}

func healthCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "health [--ready]",
		Short: "Check that a peer answers, or that it is ready",
		Long: `Check that a peer answers. With --ready the peer must also be ready, and the command
reports why it is not. These are the checks of /healthz and /readyz, for a container without
an HTTP client. The exit code is 0 if the check passes, and otherwise 1, as Docker expects.`,
		Example: `  peer health
  peer health --ready --api 127.0.0.1:9710`,
		Args: cobra.NoArgs,
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	wantReady := cmd.Flags().Bool("ready", false, "fail unless the peer is ready")
	timeout := cmd.Flags().Duration("timeout", 4*time.Second, "time limit for the peer's answer")
	cmd.Flags().Lookup("home").Usage = "connect to the peer with this home directory, instead of --api"
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), *timeout)
		defer cancel()
		cmd.SetContext(ctx)
		if !cmd.Flags().Changed("home") {
			at.home = "" // a container's probe must work without credentials, which the check of the identity needs
		}

		client, err := at.dial()
		if err != nil && at.home != "" && cli.ExitCode(err) != cli.ExitUsage {
			return errors.New(err.Error())
		}
		if err != nil {
			return err
		}
		defer client.Close()

		reason, err := client.NotReady(ctx)
		switch {
		case err != nil:
			return errors.New(err.Error()) // without its cause, which has an exit code of its own
		case reason != "" && *wantReady:
			return fmt.Errorf("not ready: %s", cli.EscapeLine(reason))
		}
		return out.Print(cmd, healthResult{Ready: reason == "", Reason: reason}, func(w io.Writer) {
			if reason == "" {
				fmt.Fprintln(w, "ready")
			} else {
				fmt.Fprintln(w, "running, but not ready: "+cli.EscapeLine(reason))
			}
		})
	}
	return cmd
}
