package logwatch

import (
	"fmt"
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
	plain := func(_, text string) string { return text }
	const id = "12D3KooWQu2BKLSYmeTaZn7LCLzxDNvpRypyhyKNgUi12AKF7ocK"
	for _, width := range []int{80, fullWidth, fullWidthWithShards} {
		w := Watcher{cfg: Config{Paint: plain, Width: width}, names: map[string]string{id: "peer 99"}}
		for _, via := range []arrival.Via{arrival.Own, arrival.Push, arrival.Shards, arrival.Pull, arrival.CatchUp} {
			line := fmt.Sprintf("15:04:05.000  peer %-2d  ", 99) + w.fact(&report.Fact{
				Height: 99999, Txs: 10000, Bytes: 1023 << 10, Via: via, From: id, Hop: 10, Latency: 99999 * time.Millisecond, Missing: 10000, Duplicates: 99.99,
				ShardsIn: 2000, ShardsFrom: 99, ShardsVain: 1023 << 10,
			})
			if n := utf8.RuneCountInString(line); n > width {
				t.Errorf("%d characters in %d: %s", n, width, line)
			}
			if says := strings.Contains(line, "2000 shards from 99 peers, 1023.0 KiB in vain"); says != (width == fullWidthWithShards) {
				t.Errorf("in %d characters it says of shards: %s", width, line)
			}
		}
	}
}
