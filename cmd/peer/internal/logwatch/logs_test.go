package logwatch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/actionlog"
	"grapevine/testnet/local"
)

func plain(_, text string) string { return text }

// writeTestnet writes the files of a testnet whose peers have these logs. Its genesis depends on their number.
func writeTestnet(t *testing.T, dir string, logs ...string) *local.Network {
	t.Helper()
	n := &local.Network{Version: 1, GenesisID: block.ID{byte(len(logs))}}
	for i, text := range logs {
		p := local.Peer{Index: i, ID: fmt.Sprint("12D3KooW", i), Home: filepath.Join(dir, fmt.Sprint("peer-", i))}
		testkit.NoError(t, os.MkdirAll(p.Home, 0o700))
		testkit.NoError(t, os.WriteFile(p.Log(), []byte(text), 0o600))
		n.Peers = append(n.Peers, p)
	}
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, "testnet.json"), testkit.Must(json.Marshal(n)), 0o600))
	return n
}

func printed(t *testing.T, tail int, logs ...string) string {
	t.Helper()
	var out strings.Builder
	dir := t.TempDir()
	testkit.NoError(t, PrintLogs(t.Context(), dir, writeTestnet(t, dir, logs...), LogsConfig{Out: &out, Paint: plain, Tail: tail}))
	return out.String()
}

func atHour(hour int) time.Time { return time.Date(2026, 1, 1, hour, 0, 0, 0, time.Local) }

func logLine(hour int, level, rest string) string {
	return fmt.Sprintf(`{"time":%q,"level":%q,"msg":%s}`+"\n", atHour(hour).Format(time.RFC3339), level, rest)
}

func TestLogsAreMergedAndShortened(t *testing.T) {
	first := logLine(1, "INFO", `"a","from":"12D3KooW1","from_name":"peer-1","hop":0,"via":"push","took":7707000000`) +
		"a stack trace\n" +
		`{"time":"cut off` + logLine(25, "WARN", `"c","reachable":0,"err":"two words"`)
	second := logLine(2, "INFO", `"b","peer":"12D3KooW0","peer_name":"alice","others":["12D3KooW1"]`)

	want := strings.ReplaceAll(`(2026-01-01, times are ZONE)
01:00:00.000  peer 0   INFO a  from=peer-1  via=push  took=7.71s
peer 0   a stack trace
02:00:00.000  peer 1   INFO b  peer=peer-0  peer_name=alice  others=[peer-1]
(2026-01-02, times are ZONE)
01:00:00.000  peer 0   WARN c  reachable=0  err="two words"
`, "ZONE", atHour(0).Format("UTC-07:00"))
	if got := printed(t, -1, first, second); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestColoursAreDroppedAndTheLastWordsShown(t *testing.T) {
	const log = "\x1b[1;32mINF\x1b[0m started\x1b\a!\r\nlast words"
	for tail, want := range map[int]string{-1: "peer 0   INF started  !\npeer 0   last words\n", 1: "peer 0   last words\n", 0: ""} {
		if got := printed(t, tail, log); got != want {
			t.Errorf("the tail %d is %q, want %q", tail, got, want)
		}
	}
}

func TestEndlessLineIsShownInParts(t *testing.T) {
	got := printed(t, -1, strings.Repeat("x", maxLine+1))
	if lines, letters := strings.Count(got, "\n"), strings.Count(got, "x"); lines != 2 || letters != maxLine+1 {
		t.Errorf("%d lines with %d letters", lines, letters)
	}
}

func TestFirstLineIsShownBeforeTheRestIsRead(t *testing.T) {
	line := logLine(1, "INFO", `"a"`)
	var m merger
	m.use(writeTestnet(t, t.TempDir(), strings.Repeat(line, 100), strings.Repeat(line, 100)))

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	err := m.read(ctx, true, func(*entry) error {
		if read := int(m.logs[0].offset + m.logs[1].offset); read != 2*len(line) {
			t.Errorf("%d lines were read, want one of each log", read/len(line))
		}
		interrupt()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("after an interrupt: %v", err)
	}
}

func TestFollowingSurvivesChangesOfTheLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, out := t.TempDir(), &testkit.Buffer{}
		n := writeTestnet(t, dir, "half")
		go PrintLogs(t.Context(), dir, n, LogsConfig{Out: out, Paint: plain, Tail: -1, Follow: true})
		synctest.Wait()

		for _, logs := range [][]string{{"half a line\n"}, {"truncated\n"}, {"of a fresh testnet\n", "of its added peer\n"}} {
			writeTestnet(t, dir, logs...)
			time.Sleep(watchInterval)
			synctest.Wait()
			for peer, line := range logs {
				if want := fmt.Sprintf("peer %d   %s", peer, line); strings.Count(out.String(), want) != 1 {
					t.Errorf("want %q once in\n%s", want, out)
				}
			}
		}
	})
}

func TestActionsAreShownInTheirPlaces(t *testing.T) {
	dir := t.TempDir()
	n := writeTestnet(t, dir, logLine(2, "INFO", `"first"`)+logLine(5, "INFO", `"second"`))
	for i, kind := range []actionlog.Kind{actionlog.Start, actionlog.Cut, actionlog.Stop, actionlog.Kill} {
		testkit.NoError(t, actionlog.Record(dir, actionlog.Action{Time: atHour(3 * i), Kind: kind, Peers: []int{0}}))
	}

	words := regexp.MustCompile("first|second|start|cut|stop|kill")
	for tail, want := range map[int]string{-1: "start first cut second stop kill", 1: "second stop kill", 0: ""} {
		var out strings.Builder
		testkit.NoError(t, PrintLogs(t.Context(), dir, n, LogsConfig{Out: &out, Paint: plain, Tail: tail}))
		if strings.Join(words.FindAllString(out.String(), -1), " ") != want {
			t.Errorf("the tail %d is\n%swant %q", tail, &out, want)
		}
	}
}

func TestFollowingFindsAnAddedPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, out := t.TempDir(), &testkit.Buffer{}
		before := writeTestnet(t, dir, "old\n", "new\n")
		before.Peers = before.Peers[:1]

		go PrintLogs(t.Context(), dir, before, LogsConfig{Out: out, Paint: plain, Follow: true})
		synctest.Wait()
		if out.String() != "peer 1   new\n" {
			t.Errorf("got %q, want only the line of peer 1", out)
		}
	})
}

func TestFieldsThatRepeatOthersAreOmitted(t *testing.T) {
	for attrs, want := range map[string]string{
		`"via":"push","from":"12D3KooW1","latency":6800000,"waste":1,"duplicates":1,"producer":"12D3KooW1","producer_name":"alice","arrived":6700000`: "via=push  from=peer-1  latency=6.8ms  waste=1",

		`"via":"own","latency":240000000,"producer":"12D3KooW0","arrived":52000000`: "via=own  latency=240ms  arrived=52ms",
		`"via":"pull","from":"12D3KooW1","duplicates":0.5,"producer":"12D3KooW0"`:   "via=pull  from=peer-1  duplicates=0.5  producer=peer-0",
	} {
		line := logLine(1, "INFO", `"block accepted","height":1,"id":"`+strings.Repeat("ab", 32)+`",`+attrs)
		if _, got, _ := strings.Cut(printed(t, -1, line, ""), "id=abababab  "); got != want+"\n" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
