// Package logwatch follows the logs of a testnet's peers, and prints them merged by time.
//
// This package is for contributors.
package logwatch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"grapevine/cmd/peer/internal/blocklog"
	"grapevine/dissemination/arrival"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// The widths of a complete line about a block.
const (
	fullWidth           = 140 // without the fields about shards
	fullWidthWithShards = 190
)

// ANSI codes for text attributes.
const (
	bold  = "1"
	faint = "2"
	red   = "31"
)

// watchInterval is the interval between reads of the logs. It is too short for users to notice a delay.
const watchInterval = 50 * time.Millisecond

// Config configures a Watcher.
type Config struct {
	Out       io.Writer
	Paint     func(code, text string) string // adds an ANSI code to a text
	All       bool                           // print every line, not only blocks, warnings and errors, and summarize none
	FromStart bool                           // also print the lines that the logs already have
	// Width is the width of the terminal; 0: unlimited. Below fullWidth, lines about blocks omit
	// the fields that peer testnet report also shows. The lines then fit into 80 characters, for up to
	// 100,000 blocks and 100 peers.
	Width int
}

// Watcher prints several logs, merged by time.
type Watcher struct {
	cfg   Config
	names map[string]string // by peer ID
	logs  []*logFollower
	full  *fullFormat // unless nil, it formats all lines

	summarizer blocklog.Summarizer
}

// New returns a watcher of the peers' logs, and prints its headings.
func New(peers []local.Peer, cfg Config) (*Watcher, error) {
	w := &Watcher{cfg: cfg, names: map[string]string{}}
	for _, p := range peers {
		w.names[p.ID] = p.Name()
		w.logs = append(w.logs, &logFollower{peer: p.Index, path: p.Log()})
	}
	fmt.Fprintf(cfg.Out, "(times are %s)\n", time.Now().Format("UTC-07:00"))
	if !w.fits(fullWidth) {
		fmt.Fprintf(cfg.Out, "(in %d columns without IDs, sizes, transactions fetched, duplicates and shards)\n", cfg.Width)
	}
	if cfg.FromStart {
		return w, nil
	}
	return w, w.skip()
}

// fits reports whether a line with a number of characters fits into the terminal's width.
func (w *Watcher) fits(characters int) bool { return w.cfg.Width == 0 || w.cfg.Width >= characters }

// logFollower reads new lines of one log. A log that does not exist yet counts as empty.
type logFollower struct {
	peer    int
	path    string
	offset  int64
	partial []byte // the incomplete last line
}

// skip skips the lines that the logs already have.
func (w *Watcher) skip() error {
	for _, l := range w.logs {
		info, err := os.Stat(l.path)
		if err == nil {
			l.offset = info.Size()
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("following logs: %w", err)
		}
	}
	return nil
}

// Run prints new lines until ctx is done, including those that were written just before.
func (w *Watcher) Run(ctx context.Context) error {
	for {
		lastPoll := ctx.Err() != nil // checked before the poll, which thus finds all lines written until then
		if err := w.poll(); err != nil {
			return err
		}
		if lastPoll {
			return w.printSummary(w.summarizer.Flush())
		}
		_ = apicall.Sleep(ctx, watchInterval) // one more poll follows the end
	}
}

// shownLine is a formatted line, with the time by which the logs are merged.
type shownLine struct {
	at   time.Time
	text string
	fact *report.Fact // nil unless the line is about a block
}

// poll prints the lines that were added to the logs since the last call, sorted by time.
func (w *Watcher) poll() error {
	var lines []shownLine
	begun := time.Now()
	for _, l := range w.logs {
		added, err := l.read()
		if err != nil {
			return err
		}
		for _, raw := range added {
			if line, ok := w.show(l.peer, raw); ok {
				lines = append(lines, line)
			}
		}
	}
	slices.SortStableFunc(lines, func(a, b shownLine) int {
		return cmp.Compare(a.at.UnixNano(), b.at.UnixNano())
	})
	for _, line := range lines {
		if err := w.print(line); err != nil {
			return err
		}
	}
	return w.printSummary(w.summarizer.Due(begun))
}

// print prints a line, unless it is about one of so many blocks that they are summarized.
func (w *Watcher) print(line shownLine) error {
	if err := w.printSummary(w.summarizer.Due(cmp.Or(line.at, time.Now()))); err != nil {
		return err
	}
	if f := line.fact; f != nil && !w.cfg.All {
		if !w.summarizer.Add(line.at, blocklog.Arrival{Height: f.Height, Txs: f.Txs, Bytes: f.Bytes, Latency: f.Latency, Own: f.Via == arrival.Own}) {
			return nil
		}
	}
	_, err := fmt.Fprintln(w.cfg.Out, line.text)
	return err
}

// printSummary prints a summary if there is one.
func (w *Watcher) printSummary(s blocklog.Summary, exists bool) error {
	if !exists {
		return nil
	}
	text := fmt.Sprintf("%s  %s %5d txs", w.clock(s.At), w.cfg.Paint(bold, fmt.Sprintf("blocks %d-%d", s.From, s.To)), s.Txs)
	if s.Max > 0 {
		text += fmt.Sprintf("  p50 %.1f ms  max %.1f ms", 1000*s.P50.Seconds(), 1000*s.Max.Seconds())
	}
	_, err := fmt.Fprintln(w.cfg.Out, text)
	return err
}

// clock formats the time of a line.
func (w *Watcher) clock(at time.Time) string {
	return w.cfg.Paint(faint, at.Local().Format("15:04:05.000"))
}

// read returns the complete lines that were added to the log since the last call.
func (l *logFollower) read() ([][]byte, error) {
	f, err := os.Open(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		l.offset, l.partial = 0, nil
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("following logs: %w", err)
	}
	defer f.Close()

	if info, err := f.Stat(); err == nil && info.Size() < l.offset { // a fresh testnet has replaced the log
		l.offset, l.partial = 0, nil
	}
	added, err := io.ReadAll(io.NewSectionReader(f, l.offset, math.MaxInt64-l.offset))
	if err != nil {
		return nil, fmt.Errorf("following logs: %w", err)
	}
	l.offset += int64(len(added))
	lines := bytes.Split(append(l.partial, added...), []byte("\n"))
	last := len(lines) - 1
	l.partial = bytes.Clone(lines[last])
	return lines[:last], nil
}

// show formats a line of a peer's log. It returns false if the watcher does not print such lines.
func (w *Watcher) show(peer int, raw []byte) (shownLine, bool) {
	if w.full != nil {
		return w.full.show(peer, raw)
	}
	name := w.name(peer)
	line, err := report.ParseLine(peer, raw)
	if err != nil { // not a log line, such as the stack trace of a panic; it has no time
		isEmpty := len(bytes.TrimSpace(raw)) == 0
		return shownLine{text: fmt.Sprintf("%12s  %s  %s", "", name, w.cfg.Paint(red, printable(raw)))}, !isEmpty
	}
	head := fmt.Sprintf("%s  %s  ", w.clock(line.Time), name)
	severe := line.Level == "WARN" || line.Level == "ERROR"
	switch {
	case line.Fact != nil:
		return shownLine{line.Time, head + w.fact(line.Fact), line.Fact}, true
	case severe:
		return shownLine{line.Time, head + w.cfg.Paint(red, line.Level) + " " + line.Msg + attributes(raw), nil}, true
	}
	return shownLine{line.Time, head + line.Msg + attributes(raw), nil}, w.cfg.All
}

// name returns a peer's name in its colour.
func (w *Watcher) name(peer int) string {
	return w.cfg.Paint(colours[peer%len(colours)], fmt.Sprintf("peer %-2d", peer))
}

// colours are the ANSI colours of the peers.
var colours = []string{"32", "33", "34", "35", "36", "92", "93", "94", "95", "96"}

// fact formats the arrival of a block at a peer.
func (w *Watcher) fact(f *report.Fact) string {
	txs := "txs"
	if f.Txs == 1 {
		txs = "tx "
	}
	delivery := w.cfg.Paint(bold, fmt.Sprintf("%-8s", f.Via))
	millis := float64(f.Latency) / float64(time.Millisecond)
	from, known := w.names[f.From]
	if !known {
		from = f.From[max(0, len(f.From)-8):] // the end of the peer ID; the beginning is the same for all peers
	}
	if !w.fits(fullWidth) {
		if f.Via != arrival.Own {
			delivery += fmt.Sprintf(" from %-2s hop %-2d %7.1f ms", strings.TrimPrefix(from, "peer "), f.Hop, millis)
		}
		return strings.TrimRight(fmt.Sprintf("block %-5d %5d %s  %s", f.Height, f.Txs, txs, delivery), " ")
	}
	if f.Via == arrival.Own {
		delivery += strings.Repeat(" ", 32) // the width of sender, hop and latency on other lines
	} else {
		delivery += fmt.Sprintf(" from %-7s hop %-2d %8.1f ms", from, f.Hop, millis)
	}
	text := fmt.Sprintf("block %-5d %s  %5d %s %10s  %s", f.Height, f.ID.Short(), f.Txs, txs, report.Size(f.Bytes), delivery)
	if f.Missing > 0 {
		text += fmt.Sprintf("  %d fetched", f.Missing)
	}
	if f.Duplicates > 0 {
		text += fmt.Sprintf("  %.2f duplicates", f.Duplicates)
	}
	if f.ShardsIn > 0 && w.fits(fullWidthWithShards) {
		text += "  " + ShardsText(f.ShardsIn, f.ShardsFrom, f.ShardsVain)
	}
	return strings.TrimRight(text, " ")
}

// attributes returns the attributes of a log line in their order, without time, level and message.
func attributes(raw []byte) string {
	d := json.NewDecoder(bytes.NewReader(raw))
	var b strings.Builder
	d.Token() // the opening brace; there is no error, since ParseLine has parsed the line
	for d.More() {
		key, err := d.Token()
		var value json.RawMessage
		if err != nil || d.Decode(&value) != nil {
			break
		}
		if key != "time" && key != "level" && key != "msg" {
			fmt.Fprintf(&b, "  %v=%s", key, printable(value))
		}
	}
	return b.String()
}

// printable replaces control characters by spaces, since a terminal would interpret them.
func printable(text []byte) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, string(text))
}

// ShardsText describes the shards of a block: their number, the number of their senders, and the redundant bytes.
func ShardsText(shards, senders, redundantBytes int) string {
	return fmt.Sprintf("%s from %s, %s redundant", report.Count(shards, "shard"), report.Count(senders, "peer"), report.Size(redundantBytes))
}
