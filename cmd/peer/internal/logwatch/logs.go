package logwatch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// LogsConfig configures PrintLogs.
type LogsConfig struct {
	Out    io.Writer
	Paint  func(code, text string) string // adds an ANSI code to a text
	Only   []int                          // the peers whose logs are printed; none: all
	App    bool                           // print the applications' output instead
	Tail   int                            // how many existing lines of each log are printed; negative: all
	Follow bool                           // continue until the context ends
}

// PrintLogs prints every line of the peers' logs with all its fields, merged by time.
func PrintLogs(ctx context.Context, peers []local.Peer, cfg LogsConfig) error {
	w := &Watcher{cfg: Config{Out: cfg.Out, Paint: cfg.Paint}}
	var names []string
	for _, p := range peers {
		names = append(names, strconv.Quote(p.ID), fmt.Sprintf("peer-%d", p.Index))
		if len(cfg.Only) > 0 && !slices.Contains(cfg.Only, p.Index) {
			continue
		}

		l := &logFollower{peer: p.Index, path: p.Log()}
		if cfg.App {
			l.path = p.App.Log()
		}
		if err := l.seekTail(cfg.Tail); err != nil {
			return fmt.Errorf("reading logs: %w", err)
		}
		w.logs = append(w.logs, l)
	}

	w.full = &fullFormat{watcher: w, names: strings.NewReplacer(names...), isPlain: cfg.App, last: map[int]time.Time{}}
	if cfg.Follow {
		return w.Run(ctx)
	}
	return w.poll()
}

// seekTail skips all but the last lines of the log, unless their number is negative.
func (l *logFollower) seekTail(lines int) error {
	f, err := os.Open(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil || lines < 0 {
		return err
	}

	for end > 0 {
		part := make([]byte, min(end, 64<<10))
		end -= int64(len(part))
		if _, err := f.ReadAt(part, end); err != nil {
			return err
		}
		for i, b := range slices.Backward(part) {
			if b == '\n' {
				lines--
			}
			if lines < 0 {
				l.offset = end + int64(i) + 1
				return nil
			}
		}
	}
	return nil
}

// fullFormat formats lines with all their fields.
type fullFormat struct {
	watcher *Watcher
	names   *strings.Replacer // of peer IDs
	isPlain bool              // the lines have no known format
	last    map[int]time.Time // by peer: the time of its last line
}

func (f *fullFormat) show(peer int, raw []byte) (shownLine, bool) {
	name := f.watcher.name(peer)
	line, err := report.ParseLine(peer, raw)
	if err != nil || f.isPlain { // a line without a time, as in a stack trace, stays after the one before it
		return shownLine{at: f.last[peer], text: name + "  " + printable(raw)}, true
	}
	f.last[peer] = line.Time

	fields := f.names.Replace(attributes(raw))
	if fact := line.Fact; fact != nil {
		fields = strings.NewReplacer(
			fact.ID.String(), fact.ID.Short(),
			fmt.Sprintf("latency=%d", fact.Latency), fmt.Sprintf("latency=%v", fact.Latency.Round(100*time.Microsecond)),
			`"`, "",
		).Replace(fields)
	}
	level := line.Level
	if level == "WARN" || level == "ERROR" {
		level = f.watcher.cfg.Paint(red, level)
	}
	text := fmt.Sprintf("%s  %s  %s %s%s", f.watcher.clock(line.Time), name, level, line.Msg, fields)
	return shownLine{at: line.Time, text: text}, true
}
