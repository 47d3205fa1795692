package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// program is the one that the tests are of, and built the peers' that it starts.
var (
	program = clitest.Program{Name: "lab", Package: "."}
	built   = clitest.Program{Name: "peer", Package: "../peer"}
)

func TestMain(m *testing.M) { clitest.Main(m) }

// lab runs the program to its end.
func lab(t *testing.T, args ...string) clitest.Result {
	t.Helper()
	return program.Run(t, args...)
}

func TestEveryCommandHasHelpWithAnExample(t *testing.T) {
	if count := clitest.CheckHelp(t, newRoot(nil, &processRunner{})); count != 11 {
		t.Errorf("%d commands: want the 11 that there are", count)
	}
	clitest.ForEachCommand(newRoot(nil, &processRunner{}), func(words []string, c *cobra.Command) {
		if has := c.Flags().Lookup("output") != nil; has == (c.Name() == "bench") {
			t.Errorf("lab %s: flag -o is there: %v", words[0], has)
		}
	})
	if r := lab(t, "run", "--help").Want(t, cli.ExitOK); !strings.Contains(r.Out, "Examples:") {
		t.Errorf("--help without an example: %s", r.Out)
	}
}

func TestWrongUsage(t *testing.T) {
	for _, args := range [][]string{
		{"nonsense"}, {"run", "--world", "moon"}, {"run", "--peers", "1"}, {"run", "--protocol", "none"}, {"run", "a", "b"},
		{"survey", "--class", "odd"}, {"survey", "--duration", "2m"}, {"survey", "--print", "1", "-o", "json"},
		{"list", "x"}, {"bench", "x"}, {"bench", "--fast"},
		{"bench", "--candidate", "lab"}, {"bench", "--against", "lab", "--update"},
		{"bench", "--rate", "9"}, {"bench", "--throughput", "--quick"}, {"bench", "--throughput", "--rate", "0"}, {"bench", "--throughput", "--size", "3"},
		{"bench", "--throughput", "--shape", "round"}, {"bench", "--throughput", "--shape", "restarted"}, {"bench", "--throughput", "--baseline", "peer"},
		{"bench", "--throughput", "--pairs", "3"}, {"bench", "--throughput", "--secure"}, {"bench", "--throughput", "--orderers", "4", "--ordering", "paxos"},
	} {
		if r := lab(t, args...).Want(t, cli.ExitUsage, "--help"); r.Out != "" {
			t.Errorf("lab %q: standard output is %q", args, r.Out)
		}
	}
}

// Shells complete the names of scenarios and cases, and of worlds.
func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{"run gro": "growth", "adversary calm": "calm", "run --world pa": "packets"} {
		if r := lab(t, append([]string{"__complete"}, strings.Split(line, " ")...)...).Want(t, cli.ExitOK); !strings.Contains(r.Out, want+"\n") {
			t.Errorf("%q completes to %s", line, r.Out)
		}
	}
}
