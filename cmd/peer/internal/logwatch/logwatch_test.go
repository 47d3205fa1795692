package logwatch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"grapevine/dissemination/arrival"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/logline"
	"grapevine/testnet/report"
)

// The line about a block that a peer accepts fits into a terminal of 80 characters, and a complete line into its
// width.
func TestWatchedLinesFit(t *testing.T) {
	const id = "12D3KooWQu2BKLSYmeTaZn7LCLzxDNvpRypyhyKNgUi12AKF7ocK"
	for _, width := range []int{80, fullWidth, fullWidthWithShards} {
		w := Watcher{cfg: Config{Paint: plain, Width: width}, logs: merger{numbers: map[string]int{id: 99}}}
		for _, via := range []arrival.Via{arrival.Own, arrival.Push, arrival.Shards, arrival.Pull, arrival.CatchUp} {
			line := fmt.Sprintf("15:04:05.000  peer %-2d  ", 99) + w.fact(&report.Fact{
				Height: 99999, Txs: 10000, Bytes: 1023 << 10, Via: via, From: id, Hop: 10, Latency: 99999 * time.Millisecond, Missing: 10000, Duplicates: 99.99,
				ShardsIn: 2000, ShardsFrom: 99, ShardsVain: 1023 << 10,
			})
			if n := utf8.RuneCountInString(line); n > width {
				t.Errorf("%d characters in %d: %s", n, width, line)
			}
			if says := strings.Contains(line, "2000 shards from 99 peers, 1023.0 KiB redundant"); says != (width == fullWidthWithShards) {
				t.Errorf("in %d characters it says of shards: %s", width, line)
			}
		}
	}
}

// Fifty blocks a second at two peers take a line a second, unless every line is wanted. No block is left out, and an action divides its second.
func TestFrequentBlocksAreSummarized(t *testing.T) {
	begun := time.Date(2026, 1, 1, 0, 0, 0, 0, time.Local)
	var logs []string
	for peer, via := range []string{"own", "pull"} {
		var text strings.Builder
		for height := 1; height <= 100; height++ {
			at := begun.Add(time.Duration(20*(height-1)+peer) * time.Millisecond).Format(time.RFC3339Nano)
			fmt.Fprintf(&text, `{"time":%q,"level":"INFO","msg":"block accepted","height":%d,"id":"%064d","txs":3,"via":%q,"latency":%d}`+"\n", at, height, height, via, peer*height*1e6)
		}
		logs = append(logs, text.String())
	}
	dir := t.TempDir()
	testkit.NoError(t, actionlog.Record(dir, actionlog.Action{Time: begun.Add(1090 * time.Millisecond), Kind: actionlog.Heal, Peers: []int{1}}))

	watch := func(all bool) []string {
		var out strings.Builder
		done := make(chan struct{})
		close(done)
		w := Watcher{cfg: Config{Out: &out, Paint: plain, All: all}, logs: merger{dir: dir}}
		w.logs.use(writeTestnet(t, w.logs.dir, logs...))
		if err := w.Run(t.Context(), done); err != nil {
			t.Fatal(err)
		}
		return strings.Split(strings.TrimSpace(out.String()), "\n")
	}
	want := []string{
		"00:00:00.981  blocks 11-50   120 txs  p50 30 ms  max 50 ms  pull 40 (peer 1)",
		"00:00:01.081  blocks 51-55    15 txs  p50 53 ms  max 55 ms  pull 5 (peer 1)",
		"00:00:01.090  testnet  >>> heal peer 1",
		"00:00:01.981  blocks 56-100   135 txs  p50 78 ms  max 100 ms  pull 45 (peer 1)",
	}
	if got := watch(false); len(got) != 24 || !slices.Equal(got[20:], want) {
		t.Errorf("it printed\n%s\nwant 20 lines, and then\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if got := watch(true); len(got) != 201 {
		t.Errorf("%d lines of all 201", len(got))
	}
}

func TestDeathsAndReturnsOfMembersAreWatched(t *testing.T) {
	w := Watcher{cfg: Config{Paint: plain}}
	for message, isShown := range map[string]bool{logline.MemberDead: true, logline.MemberBack: true, logline.MemberSuspect: false} {
		got := w.format(&entry{Line: report.Line{Level: "INFO", Msg: message}})
		if strings.Contains(got, message) != isShown {
			t.Errorf("%q is shown as %q", message, got)
		}
	}
}
