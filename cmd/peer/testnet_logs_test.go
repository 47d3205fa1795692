package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/dissemination/arrival"
	"grapevine/internal/test/testkit"
)

func TestLogsAreShownAndFollowed(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2)
	follow := program.Command(t, n.args("logs", "1", "-f")...)
	followed := &testkit.Buffer{}
	follow.Stdout = followed
	testkit.NoError(t, follow.Start())
	clitest.Eventually(t, func() bool { return followed.String() != "" }, "no old lines")

	n.submitTo(t, 1, "hello")
	accepted := regexp.MustCompile(`peer 1 +INFO block accepted  height=1 .* from=peer-0 .*latency=\S+s\s`)
	clitest.Eventually(t, func() bool { return accepted.MatchString(followed.String()) }, "no block in %s", followed)
	testkit.NoError(t, follow.Process.Signal(os.Interrupt))
	testkit.NoError(t, follow.Wait())

	n.do(t, "down").Want(t, cli.ExitOK)
	for args, want := range map[string]int{"logs --tail 0": 0, "logs --tail 2": 4, "logs peer-1 --tail 3": 3} {
		out := n.do(t, strings.Fields(args)...).Want(t, cli.ExitOK).Out
		if strings.Count(out, "\n")-strings.Count(out, ", times are UTC")-strings.Count(out, ">>>") != want {
			t.Errorf("%s: want %d lines:\n%s", args, want, out)
		}
	}
	n.do(t, "logs", "2").Want(t, cli.ExitNotFound, "0 to 1")
	n.do(t, "logs", "--app").Want(t, cli.ExitUsage, "no applications")
	n.do(t, "logs", "--height", "9-3").Want(t, cli.ExitUsage, "--height", "10-12")
	n.do(t, "logs", "--since", "1m", "--until", "2m").Want(t, cli.ExitUsage, "is not before")
}

func TestManualExplainsEveryFieldOfAnAcceptedBlock(t *testing.T) {
	page := clitest.Read(t, inCheckout("docs/log-messages.md"))
	for pair := range slices.Chunk(arrival.Accepted{}.Attrs(), 2) {
		if !strings.Contains(page, fmt.Sprintf("\n| `%s` |", pair[0])) {
			t.Errorf("docs/log-messages.md has no row for %s", pair[0])
		}
	}
}
