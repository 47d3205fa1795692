package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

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
		"testnet up": `Usual flags:\s+-n, --peers .*--mode .*--fanout .*--latency .*peer testnet up --help-all\n$`,
	} {
		help := peerIn(t, "", command+" --help").Want(t, cli.ExitOK).Out
		if !regexp.MustCompile("(?s)" + order).MatchString(help) {
			t.Errorf("peer %s --help does not match %s:\n%s", command, order, help)
		}
	}
}

func TestHelpOfUpFitsOnTwoScreensAndLeadsToAllFlags(t *testing.T) {
	const screen = 24
	short := peer(t, "testnet", "up", "--help").Want(t, cli.ExitOK).Out
	if lines := strings.Count(short, "\n"); lines > 2*screen {
		t.Errorf("the help has %d lines, want at most %d:\n%s", lines, 2*screen, short)
	}

	all := peer(t, "testnet", "up", "--help-all").Want(t, cli.ExitOK).Out
	testnetUp().Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !strings.Contains(all, "--"+f.Name+" ") {
			t.Errorf("--help-all lacks --%s", f.Name)
		}
	})
}

func TestUnknownSubcommandGetsASuggestion(t *testing.T) {
	peer(t, "testnet", "remove").Want(t, cli.ExitUsage, "you mean down")
	peer(t, "testnet", "stop").Want(t, cli.ExitUsage, "peer testnet down")
	peer(t, "tx", "sumbit").Want(t, cli.ExitUsage, "you mean submit")
}
