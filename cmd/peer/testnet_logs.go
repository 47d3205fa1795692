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

The flags --height, --since, --until and --events select lines, and a line must pass all that
are given. A time is a duration before now, such as 2m, a time of day,
such as 19:45:21, or has the form 2027-01-31T19:45:21Z. --height adds the pulls that brought
the blocks. --events omits the joins of the first peers, and repeats of "cannot connect".

The command shortens IDs, and shows names for peer IDs. It omits fields that repeat
others and, except in warnings and errors, those that are zero, false or empty. The complete
lines are JSON, in DIR/peer-0/peer.log and so on.`,
		Example: `  peer testnet logs
  peer testnet logs leader --tail 10 --follow
  peer testnet logs --height 10
  peer testnet logs 0 3 --height 10-12
  peer testnet logs --events --since 5m
  peer testnet logs 0 --app`,
	}
	dir := dirFlag(cmd)
	cfg := logwatch.LogsConfig{Tail: -1}
	cmd.Flags().BoolVarP(&cfg.Follow, "follow", "f", false, "continue with new lines, until interrupted")
	cmd.Flags().Var(cli.Count(&cfg.Tail, -1, 1<<30), "tail", "begin with so many lines from the end of each log; -1: all")
	cmd.Flags().Var(&cfg.Filter.Heights, "height", "only lines about this block, such as 10, or about a range, such as 10-12 or 10-")
	cmd.Flags().Var(&cfg.Filter.Since, "since", "only lines from this time on")
	cmd.Flags().Var(&cfg.Filter.Until, "until", "only lines before this time")
	cmd.Flags().BoolVar(&cfg.Filter.Events, "events", false, "only actions, starts and stops, changes of members, leaders and gossip, and warnings")
	cmd.Flags().BoolVar(&cfg.App, "app", false, "show the output of the peers' applications instead")

	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		if cfg.App && n.AppCommand == "" {
			return cli.Usagef("--app: the testnet in %s has no applications, so leave the flag out", n.dir)
		}
		if cfg.App && cfg.Filter != (logwatch.Filter{}) {
			return cli.Usagef("--app: the applications' output has no known format, so --height, --since, --until and --events cannot select its lines")
		}
		if cmd.Flags().Changed("since") || cmd.Flags().Changed("until") {
			cli.WarnOfTimeZone(cmd)
		}
		if err := cfg.Filter.Check(); err != nil {
			return cli.Usagef("%w", err)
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
