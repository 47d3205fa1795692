package main

import (
	"os"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/logwatch"
)

func testnetLogs() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "logs [PEER…]",
		Short: "Show the logs of the peers, or follow them",
		Long: `Show the logs of all peers, or of some, merged by time. PEER is a number, a name such as
peer-2, or the word leader. The testnet may be down. Each peer logs the line "block
accepted" for each block, with the way by which the block came (via), the neighbour (from),
and the time since it was made (latency). Lines with >>> show what commands have done to the
testnet, such as a kill or a cut.

The command shortens IDs, and shows names for peer IDs. Except in warnings and errors, it
omits fields that are zero, false or empty. The complete lines are JSON, in
DIR/peer-0/peer.log and so on.`,
		Example: `  peer testnet logs
  peer testnet logs leader --tail 10 --follow
  peer testnet logs | grep 'block accepted'
  peer testnet logs 0 --app`,
	}
	dir := dirFlag(cmd)
	cfg := logwatch.LogsConfig{Tail: -1}
	cmd.Flags().BoolVarP(&cfg.Follow, "follow", "f", false, "continue with new lines, until interrupted")
	cmd.Flags().Var(cli.Count(&cfg.Tail, -1, 1<<30), "tail", "begin with so many lines from the end of each log; -1: all")
	cmd.Flags().BoolVar(&cfg.App, "app", false, "show the output of the peers' applications instead")

	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		if cfg.App && n.AppCommand == "" {
			return cli.Usagef("--app: the testnet in %s has no applications, so leave the flag out", n.dir)
		}
		for _, arg := range args {
			i, err := n.peer(cmd.Context(), arg)
			if err != nil {
				return err
			}
			cfg.Only = append(cfg.Only, i)
		}

		cfg.Out = cmd.OutOrStdout()
		cfg.Paint = cli.Paint(os.Stdout)
		return logwatch.PrintLogs(cmd.Context(), n.dir, n.Network, cfg)
	})
	return cmd
}
