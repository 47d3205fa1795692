package main

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/logwatch"
)

func testnetWatch() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "watch",
		Short: "Follow the merged logs of all peers",
		Long: `Follow the merged logs of all peers, until interrupted. The command prints a line when a
peer accepts a block or finds a member dead or back, all warnings and errors, and after >>>
what commands do to the testnet. Above ten blocks a second, one line summarizes each
second: the heights, how long the blocks took to the peers, and how many arrived in each
way. The lines of --log-gossip need --all.`,
		Example: "  peer testnet watch\n  peer testnet watch --all --from-start",
		Args:    cobra.NoArgs,
	}
	dir := dirFlag(cmd)
	all := cmd.Flags().Bool("all", false, "print every line of the logs, and summarize none")
	fromStart := cmd.Flags().Bool("from-start", false, "also print the lines that the logs already have")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, _ []string, n *network) error {
		w, err := n.watcher(cmd, *all, *fromStart)
		if err != nil {
			return err
		}
		return w.Run(cmd.Context(), nil)
	})
	return cmd
}

// watcher returns a watcher of the peers' logs: see logwatch.New.
func (n *network) watcher(cmd *cobra.Command, all, fromStart bool) (*logwatch.Watcher, error) {
	return logwatch.New(n.dir, n.Network, logwatch.Config{
		Out:       cmd.OutOrStdout(),
		Paint:     cli.Paint(os.Stdout),
		Width:     cli.Width(os.Stdout),
		All:       all,
		FromStart: fromStart,
	})
}

// watchDuring prints the peers' logs while do runs. It returns when it has printed all lines that were written before the
// end of do.
func (n *network) watchDuring(cmd *cobra.Command, do func() error) error {
	w, err := n.watcher(cmd, false, false)
	if err != nil {
		return err
	}
	n.showsLines = true
	done := make(chan struct{})
	watchErr := make(chan error, 1)
	go func() { watchErr <- w.Run(cmd.Context(), done) }()
	err = do()
	close(done)
	return errors.Join(err, <-watchErr)
}
