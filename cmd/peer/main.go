// Command peer runs a node of a Grapevine network. It also has commands that use a running node, and
// commands that run a testnet on one machine. Simulated networks are in cmd/lab.
//
// This program is for operators and their scripts.
//
// Only the programs read flags and environment variables; other packages get configuration
// structs. Data goes to standard output, as a table or with -o json as JSON; progress
// and errors go to standard error. See peer help exit-codes and peer help settings.
package main

import (
	"slices"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
)

func main() {
	root := cli.CleaningUp(newRoot(), cleaningCommands...)
	cli.Main(sharingMemory(root), exitDespiteHungLog, logFailedStart)
}

func newRoot() *cobra.Command {
	return screeningKeys(cli.Root(&cobra.Command{
		Use:   "peer",
		Short: "Run and use a peer of a Grapevine network",
		Example: `  peer testnet up -n 7            seven peers on this machine
  peer tx submit hello --peer 1   a transaction, sent to one of them
  peer testnet logs               how its block has spread
  peer init --home alice          a new network with one peer, its orderer
  peer start --home alice`,
	}, commands()...))
}

// commands returns the program's commands, in the order of its help.
func commands() []*cobra.Command {
	return slices.Concat(
		cli.Section("Try a network on this machine",
			testnetCommand(),
		),
		cli.Section("Set up and run a peer",
			initCommand(),
			startCommand(),
			keyCommand(),
			certCommand(),
			tokenCommand(),
			provisionCommand(),
		),
		cli.Section("Write and read the chain",
			txCommand(),
			blockCommand(),
			queryCommand(),
			proofCommand(),
		),
		cli.Section("Observe and diagnose",
			statusCommand(),
			healthCommand(),
			peerCheckCommand(),
			membersCommand(),
			networkCommand(),
		),
		cli.Section("Operate a network",
			chainCommand(),
			stepDownCommand(),
			tagCommand(),
			eventCommand(),
		),
		cli.Section("Keep the data",
			backupCommand(),
			restoreCommand(),
			resetCommand(),
			ledgerCommand(),
		),
		[]*cobra.Command{
			simCommand(),
			{Use: "settings", Short: "Show the settings of a peer", Long: settingsHelp()},
		},
	)
}
