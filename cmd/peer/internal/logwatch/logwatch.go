// Package logwatch follows the logs of a testnet's peers, and prints them merged by time.
//
// This package is for contributors.
package logwatch

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"grapevine/cmd/peer/internal/blocklog"
	"grapevine/dissemination/arrival"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/amount"
	"grapevine/internal/text/logline"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// The widths of a complete line about a block.
const (
	fullWidth           = 140 // without the fields about shards
	fullWidthWithShards = 190
)

// Config configures a Watcher.
type Config struct {
	Out       io.Writer
	Paint     Painter
	All       bool // print every line, not only blocks, members' deaths and returns, warnings and errors, and summarize none
	FromStart bool // also print the lines that the logs already have
	// Width is the width of the terminal; 0: unlimited. Below fullWidth, lines about blocks omit
	// the fields that peer testnet report also shows. The lines then fit into 80 characters, for up to
	// 100,000 blocks and 100 peers.
	Width int
}

// Watcher prints several logs, merged by time.
type Watcher struct {
	cfg  Config
	logs merger

	summarizer blocklog.Summarizer
}

// New returns a watcher of the logs of the testnet n in dir, and prints its headings.
func New(dir string, n *local.Network, cfg Config) (*Watcher, error) {
	w := &Watcher{cfg: cfg, logs: merger{dir: dir}}
	w.logs.use(n)
	fmt.Fprintf(cfg.Out, "(times are %s)\n", time.Now().Format("UTC-07:00"))
	if !w.fits(fullWidth) {
		fmt.Fprintf(cfg.Out, "(in %d columns without IDs, sizes, transactions fetched, waste and shards)\n", cfg.Width)
	}
	if cfg.FromStart {
		return w, nil
	}
	return w, w.logs.seekTail(0, false)
}

// fits reports whether a line with a number of characters fits into the terminal's width.
func (w *Watcher) fits(characters int) bool { return w.cfg.Width == 0 || w.cfg.Width >= characters }

// Run prints new lines until ctx ends, or until it has printed all that were written before done was closed.
func (w *Watcher) Run(ctx context.Context, done <-chan struct{}) error {
	err := w.logs.follow(ctx, done, w.cfg.Out, func() error {
		begun := time.Now()
		if err := w.logs.read(ctx, false, w.print); err != nil {
			return err
		}
		return w.printSummary(w.summarizer.Due(begun))
	})
	if err != nil {
		return err
	}
	return w.printSummary(w.summarizer.Flush())
}

// print prints a line, unless the watcher omits such lines, or it is about one of so many blocks that they are summarized.
func (w *Watcher) print(e *entry) error {
	text := w.format(e)
	if text == "" {
		return nil
	}
	if err := w.printSummary(w.summarizer.Due(e.Time)); err != nil {
		return err
	}
	if e.action != nil { // no summary mixes the blocks before and after an action
		if err := w.printSummary(w.summarizer.Take()); err != nil {
			return err
		}
	}
	if f := e.Fact; f != nil && !w.cfg.All {
		a := blocklog.Arrival{Height: f.Height, Txs: f.Txs, Bytes: f.Bytes, Latency: f.Latency, Via: f.Via, Newcomer: f.Newcomer, Peer: e.peer}
		if !w.summarizer.Add(e.Time, a) {
			return nil
		}
	}
	_, err := fmt.Fprintln(w.cfg.Out, text)
	return err
}

// printSummary prints a summary if there is one.
func (w *Watcher) printSummary(s blocklog.Summary, exists bool) error {
	if !exists {
		return nil
	}
	text := fmt.Sprintf("%s  %s %5d txs", w.cfg.Paint.clock(s.At), w.cfg.Paint(bold, fmt.Sprintf("blocks %d-%d", s.From, s.To)), s.Txs)
	if s.Max > 0 {
		text += fmt.Sprintf("  p50 %s  max %s", amount.FormatDuration(s.P50), amount.FormatDuration(s.Max))
	}

	ways := waysText(s)
	if ways != "" && !w.fits(len(printable(text+ways))) {
		text += fmt.Sprintf("\n%12s", "")
	}
	_, err := fmt.Fprintln(w.cfg.Out, text+ways)
	return err
}

// maxNamedPeers is the number of peers up to which a summary names those that have fetched missed blocks.
const maxNamedPeers = 3

// waysText counts a summary's arrivals by their ways, as in "  push 60  catch-up 361 (peer 3)".
func waysText(s blocklog.Summary) (text string) {
	for via := arrival.Push; via <= arrival.CatchUp; via++ {
		way := s.Ways[via]
		if way.Arrivals == 0 {
			continue
		}
		text += fmt.Sprintf("  %s %d", via, way.Arrivals)

		isRepair := via == arrival.Pull || via == arrival.CatchUp
		if isRepair && len(way.Peers) <= maxNamedPeers {
			text += " (" + actionlog.PeersText(slices.Sorted(slices.Values(way.Peers))) + ")"
		}
	}
	return text
}

// format returns the text of a line, or "" if the watcher omits such lines.
func (w *Watcher) format(e *entry) string {
	paint := w.cfg.Paint
	switch {
	case e.action != nil:
		return paint.action(e)
	case e.isPlain && len(bytes.TrimSpace(e.raw)) == 0:
		return ""
	case e.isPlain:
		return fmt.Sprintf("%12s  %s  %s", "", paint.name(e.peer), paint(red, printable(string(e.raw))))
	case e.Fact != nil:
		return paint.head(e) + w.fact(e.Fact)
	case e.isSevere():
		return paint.head(e) + paint(red, e.Level) + " " + e.message(w.logs.numbers)
	case w.cfg.All, e.Msg == logline.MemberDead, e.Msg == logline.MemberBack:
		return paint.head(e) + e.message(w.logs.numbers)
	}
	return ""
}

// fact formats the arrival of a block at a peer.
func (w *Watcher) fact(f *report.Fact) string {
	txs := "txs"
	if f.Txs == 1 {
		txs = "tx "
	}
	delivery := w.cfg.Paint(bold, fmt.Sprintf("%-8s", cmp.Or(f.Via.String(), "unknown")))
	hasSender := f.Via != arrival.Own && f.Via != arrival.Unknown
	took := amount.FormatDuration(f.Latency)
	if f.Newcomer { // the block's age is no latency
		took = "newcomer"
	}
	number, known := w.logs.numbers[f.From]
	from := fmt.Sprint("peer ", number)
	if !known {
		from = f.From[max(0, len(f.From)-8):] // the end of the peer ID; the beginning is the same for all peers
	}
	if !w.fits(fullWidth) {
		if hasSender {
			delivery += fmt.Sprintf(" %-7s hop %-2d %10s", from, f.Hop, took)
		}
		return strings.TrimRight(fmt.Sprintf("block %-5d %5d %s  %s", f.Height, f.Txs, txs, delivery), " ")
	}
	if !hasSender {
		delivery += strings.Repeat(" ", 32) // the width of sender, hop and latency on other lines
	} else {
		delivery += fmt.Sprintf(" from %-7s hop %-2d %11s", from, f.Hop, took)
	}
	text := fmt.Sprintf("block %-5d %s  %5d %s %10s  %s", f.Height, f.ID.Short(), f.Txs, txs, report.Size(f.Bytes), delivery)
	if f.Missing > 0 {
		text += fmt.Sprintf("  %d fetched", f.Missing)
	}
	if f.Duplicates > 0 {
		text += fmt.Sprintf("  %.2f waste", f.Duplicates)
	}
	if f.ShardsIn > 0 && w.fits(fullWidthWithShards) {
		text += "  " + ShardsText(f.ShardsIn, f.ShardsFrom, f.ShardsVain)
	}
	return strings.TrimRight(text, " ")
}

// ShardsText describes the shards of a block: their number, the number of their senders, and the redundant bytes.
func ShardsText(shards, senders, redundantBytes int) string {
	return fmt.Sprintf("%s from %s, %s redundant", report.Count(shards, "shard"), report.Count(senders, "peer"), report.Size(redundantBytes))
}
