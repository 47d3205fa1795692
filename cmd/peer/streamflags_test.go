package main

import (
	"bufio"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestWatchCommandsHaveResultsRangesAndCheckpoints(t *testing.T) {
	testkit.Slow(t)
	n := newClientNetwork(t)
	run := func(line string) clitest.Result { return peer(t, append(strings.Fields(line), "--api", n.api)...) }
	for _, payload := range []string{"a=1", "b=fail", "c=3"} {
		peer(t, "tx", "submit", payload, "--wait", "--key", n.keyFile, "--api", n.api)
	}

	var failed watchedTx
	out := run("tx watch --from 3 --to 3 --results -o json").Want(t, cli.ExitOK).Out
	if err := json.Unmarshal([]byte(out), &failed); err != nil || failed.Result.Code != 2 {
		t.Fatalf("it printed %s: %v", out, err)
	}
	if failed.Next != "3.1" || !strings.HasPrefix(failed.Checkpoint, "4@") {
		t.Fatalf("the last match of block 3 has %+v, want a checkpoint that does not need the block", failed.watchedPlace)
	}

	for line, pattern := range map[string]string{
		"tx watch --since 7d --to 0002 --count 09":        `^.*"a=1"\n$`,
		"tx watch --to 4 --successful":                    `^.*"a=1", code 0.*\n.*"c=3", code 0.*\n$`,
		"tx watch --to 4 --from " + failed.Checkpoint:     `^.*"c=3"\n$`,
		"tx watch --since 24h --until " + failed.Time:     `^.*"a=1"\n$`,
		"block watch --from 3 --to 3 --results --txs ids": `^.*1 failed.*\n.*code 2.*\n$`,
		"block watch --to 1 --results":                    `^.*block 1.*0 failed.*\n$`, // it changes the rules
		"block watch --to 4 --since " + failed.Time:       `^.*block 3.*\n.*block 4.*\n$`,
	} {
		if got := run(line).Want(t, cli.ExitOK).Out; !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("%s printed\n%swant %s", line, got, pattern)
		}
	}

	otherID := strings.Repeat("1", 64)
	run("tx watch --to 4").Want(t, cli.ExitOK, "have failed in the application")
	run("tx watch --from 500.1@"+otherID[:16]).Want(t, cli.ExitCheckFailed, "another chain")
	run("tx watch --from "+strings.Replace(failed.Checkpoint, "4", "5", 1)).Want(t, cli.ExitCheckFailed, "another chain")
	run("block watch --from 5 --parent "+otherID).Want(t, cli.ExitCheckFailed, "another chain")
	for _, flags := range []string{"--to 0", "--from 9 --to 3", "--since=", "--since today --until today", "--from " + failed.Checkpoint[:40]} {
		run("tx watch "+flags).Want(t, cli.ExitUsage)
	}
}

func TestInterruptedRangeIsNoSuccess(t *testing.T) {
	testkit.Slow(t)
	n := newClientNetwork(t)
	for line, want := range map[string]int{
		"tx watch":             cli.ExitOK,
		"tx watch --to 600":    cli.ExitFailed,
		"block watch --to 600": cli.ExitFailed,
	} {
		cmd := program.Command(t, append(strings.Fields(line), "--from", "500", "--api", n.api)...)
		stderr := bufio.NewReader(testkit.Must(cmd.StderrPipe()))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		warning, _ := stderr.ReadString('\n')
		cmd.Process.Signal(os.Interrupt)
		cmd.Wait()

		if !strings.Contains(warning, "the chain ends at 1") || cmd.ProcessState.ExitCode() != want {
			t.Errorf("%s: %q and %v, want a warning and the code %d", line, warning, cmd.ProcessState, want)
		}
	}
}

// warnsOfTimeZone runs a command line with a value of TZ.
func warnsOfTimeZone(t *testing.T, zone, line string) bool {
	cmd := program.Command(t, strings.Fields(line)...)
	cmd.Env = append(os.Environ(), "TZ="+zone)
	return strings.Contains(clitest.Run(t, cmd).Err, "names no time zone")
}

// emptyRange ends a command that reads a stream before its first request.
const emptyRange = " --until 2001-01-01T00:00:00Z"

func TestTimeZoneIsLoadedOrNamedAsUnknown(t *testing.T) {
	for zone, isKnown := range map[string]bool{"": true, "UTC0": true, ":America/New_York": true, "America/NewYork": false, "CET-1CEST,M3.5.0": false} {
		if warnsOfTimeZone(t, zone, "tx watch --since today"+emptyRange) == isKnown {
			t.Errorf("TZ=%s: want a warning: %v", zone, !isKnown)
		}
	}
}

func TestOnlyCommandsThatReadALocalTimeWarnOfTheZone(t *testing.T) {
	for line, want := range map[string]bool{
		"version -o json":                         false,
		"tx watch --since 5m" + emptyRange:        false,
		"block watch --since 14:30" + emptyRange:  true,
		"tx watch --since now --until 2001-01-01": true,
	} {
		if warnsOfTimeZone(t, "CST-8", line) != want {
			t.Errorf("peer %s: want a warning: %v", line, want)
		}
	}
}
