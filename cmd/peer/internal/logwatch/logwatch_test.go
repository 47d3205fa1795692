package logwatch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"grapevine/dissemination/arrival"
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

// Fifty blocks a second at two peers take a line a second, unless every line is wanted. No block is left out.
func TestFrequentBlocksAreSummarized(t *testing.T) {
	begun := time.Date(2026, 1, 1, 0, 0, 0, 0, time.Local)
	var logs []string
	for peer, via := range []string{"own", "push"} {
		var text strings.Builder
		for height := 1; height <= 100; height++ {
			at := begun.Add(time.Duration(20*(height-1)+peer) * time.Millisecond).Format(time.RFC3339Nano)
			fmt.Fprintf(&text, `{"time":%q,"level":"INFO","msg":"block accepted","height":%d,"id":"%064d","txs":3,"via":%q,"latency":%d}`+"\n", at, height, height, via, peer*height*1e6)
		}
		logs = append(logs, text.String())
	}
	watch := func(all bool) []string {
		var out strings.Builder
		done := make(chan struct{})
		close(done)
		w := Watcher{cfg: Config{Out: &out, Paint: plain, All: all}, logs: merger{dir: t.TempDir()}}
		w.logs.use(writeTestnet(t, w.logs.dir, logs...))
		if err := w.Run(t.Context(), done); err != nil {
			t.Fatal(err)
		}
		return strings.Split(strings.TrimSpace(out.String()), "\n")
	}
	want := []string{
		"00:00:00.981  blocks 11-50   120 txs  p50 30.0 ms  max 50.0 ms",
		"00:00:01.981  blocks 51-100   150 txs  p50 75.0 ms  max 100.0 ms",
	}
	if got := watch(false); len(got) != 22 || !slices.Equal(got[20:], want) {
		t.Errorf("it printed\n%s\nwant 20 lines, and then\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if got := watch(true); len(got) != 200 {
		t.Errorf("%d lines of all 200", len(got))
	}
}
