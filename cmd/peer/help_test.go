package main

import (
	"regexp"
	"testing"

	"grapevine/cmd/internal/cli"
)

func TestEveryCommandIsInASection(t *testing.T) {
	for _, c := range commands() {
		if c.IsAvailableCommand() && c.GroupID == "" {
			t.Errorf("peer %s is in no section of the help", c.Name())
		}
	}
}

func TestHelpBeginsWithWhatIsUsual(t *testing.T) {
	for command, order := range map[string]string{
		"":           `this machine:\n  testnet .*\n  init .*\n  backup `,
		"init":       `Usual flags:\s+--home .*--genesis .*Other flags:.*--fanout `,
		"start":      `Usual flags:\s+--home .*Other flags:.*--reset-lock `,
		"testnet up": `Usual flags:\s+-n, --peers .*Other flags:.*--alone `,
	} {
		help := peerIn(t, "", command+" --help").Want(t, cli.ExitOK).Out
		if !regexp.MustCompile("(?s)" + order).MatchString(help) {
			t.Errorf("peer %s --help does not match %s:\n%s", command, order, help)
		}
	}
}

func TestUnknownSubcommandGetsASuggestion(t *testing.T) {
	peer(t, "testnet", "remove").Want(t, cli.ExitUsage, "you mean down")
	peer(t, "testnet", "stop").Want(t, cli.ExitUsage, "peer testnet down")
	peer(t, "tx", "sumbit").Want(t, cli.ExitUsage, "you mean submit")
}
