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
	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
)

func main() { cli.Main(newRoot(), logFailedStart) }

func newRoot() *cobra.Command {
	return screeningKeys(cli.Root(&cobra.Command{
		Use:   "peer",
		Short: "Run and use a node of a Grapevine network",
		Example: `  peer testnet up -n 7            seven peers on this machine
  peer init --home alice          a new network with one peer, its orderer
  peer start --home alice`,
	},
		initCommand(),
		keyCommand(),
		tokenCommand(),
		certCommand(),
		provisionCommand(),
		startCommand(),
		healthCommand(),
		statusCommand(),
		membersCommand(),
		tagCommand(),
		networkCommand(),
		eventCommand(),
		txCommand(),
		queryCommand(),
		proofCommand(),
		blockCommand(),
		ledgerCommand(),
		chainCommand(),
		stepDownCommand(),
		backupCommand(),
		restoreCommand(),
		testnetCommand(),
		simCommand(),
		&cobra.Command{Use: "settings", Short: "Show the settings of a peer", Long: settingsHelp()},
	))
}
