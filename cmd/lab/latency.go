package main

import (
	"fmt"
	"os/exec"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/internal/latency"
)

func latencyCommand(p *processRunner) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "latency",
		Short: "Measure how long a single write takes, beside etcd",
		Long: `Measure how long a client waits until a single write is durable: at four real peers with
one orderer, at four with four orderers, and at four members of etcd. The client sends one
write after another, to the four nodes in turn. Each round starts a new network of each
kind. The table has the medians and ranges of the rounds.

The command needs the program etcd (Debian: etcd-server). Without it, it measures only
Grapevine. Run it while the machine is idle.`,
		Example: `  lab latency
  lab latency --rounds 3 --pause 100ms
  lab latency --dir /var/tmp/latency -o json`,
		Args: cobra.NoArgs,
	}
	cfg := latency.Config{Rounds: 9, Writes: 200, Size: 250}
	cmd.Flags().Var(cli.Count(&cfg.Rounds, 1, 100), "rounds", "number of new networks of each kind")
	cmd.Flags().Var(cli.Count(&cfg.Writes, 1, 1_000_000), "writes", "number of writes in each network")
	cmd.Flags().Var(cli.Size(&cfg.Size), "size", "size of each payload")
	cmd.Flags().DurationVar(&cfg.Pause, "pause", 0, "pause between an answer and the next write")
	cmd.Flags().Var(cli.Path(&cfg.Etcd), "etcd-binary", "path of the etcd program (default: etcd on PATH)")
	out := cli.OutputFlag(cmd)
	p.addFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if cfg.Etcd != "" {
			if cfg.Etcd, err = exec.LookPath(cfg.Etcd); err != nil {
				return cli.NotFound(fmt.Errorf("--etcd-binary: %w", err))
			}
		} else if cfg.Etcd, err = exec.LookPath("etcd"); err != nil {
			fmt.Fprintln(cmd.ErrOrStderr(), "etcd is not measured, since it is not on PATH: install it (Debian: etcd-server), or name it with --etcd-binary")
		}
		return p.withDir("lab-latency-", func() error {
			cfg.Dir, cfg.Peer, cfg.Patience = p.dir, p.binary, p.timeout
			results, err := latency.Run(cmd.Context(), cfg, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return out.Write(cmd, results, results.Write)
		})
	}
	return cmd
}
