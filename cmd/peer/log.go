package main

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/text/textfile"
)

// newLogger returns a logger. Format is a value of the setting log_format. The level can change while the logger is in use.
func newLogger(w io.Writer, format string, level *slog.LevelVar) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// parseLevel reads the setting log_level.
func parseLevel(text string) (slog.Level, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(text)); err != nil {
		return 0, cli.Usagef("log_level is %q: want debug, info, warn or error", text)
	}
	return l, nil
}

// runError is an error that ended a running node. The node has logged the error already.
type runError struct{ error }

func (e runError) Unwrap() error { return e.error }

// logFailedStart logs the error of peer start if the log format is JSON, since programs that collect such logs can read nothing
// else. It returns whether the error is in the log.
func logFailedStart(cmd *cobra.Command, err error) bool {
	isPeerStart := cmd.Name() == "start" && cmd.Parent() == cmd.Root()
	if !isPeerStart || intendedLogFormat(cmd.Flags()) != "json" {
		return false
	}
	if !errors.As(err, new(runError)) {
		newLogger(cmd.ErrOrStderr(), "json", new(slog.LevelVar)).Error("node does not start", "err", err)
	}
	return true
}

// jsonInFile matches a config.toml that sets log_format to json.
var jsonInFile = regexp.MustCompile(`(?m)^\s*log_format\s*=\s*["']json["']`)

// intendedLogFormat returns the value of the setting log_format, even if another setting is invalid or config.toml has a syntax
// error.
func intendedLogFormat(flags *pflag.FlagSet) string {
	if f := flags.Lookup("log-format"); f.Changed {
		return f.Value.String()
	}
	if text, ok := os.LookupEnv(setting{key: "log_format"}.env()); ok {
		return text
	}
	if file, err := textfile.Read(filepath.Join(flags.Lookup("home").Value.String(), configFile), textfile.MaxSmall); err == nil && jsonInFile.Match(file) {
		return "json"
	}
	return "text"
}

// logTimeout is how long writing a log line may take. It is a guess: even with a busy disk or a slow reader a write should take
// less.
const logTimeout = time.Second

// lossyLog writes log lines, and blocks the caller for at most logTimeout, even if the reader of the log has
// exited or has stopped reading. Lines that it cannot write are lost. It logs the number of lost lines before
// the next line that it can write. As long as writes succeed, a line is written before Write returns, so a crash
// of the process loses no lines.
type lossyLog struct {
	lines   chan []byte // lines for the goroutine that writes them
	written chan error  // the result of each write

	mu      sync.Mutex
	blocked bool                  // guarded by mu: a write has taken longer than logTimeout and still runs
	writing int                   // guarded by mu: number of lines that are lost if the current write fails
	lost    int                   // guarded by mu: number of lost lines that no notice has reported yet
	notice  func(lost int) []byte // returns a log line that reports the number of lost lines
}

// newLossyLog returns a log that writes to w. Format is the log format of notices. The log's goroutine runs until
// the process exits.
func newLossyLog(w io.Writer, format string) *lossyLog {
	l := &lossyLog{lines: make(chan []byte), written: make(chan error, 1)}
	l.notice = func(lost int) []byte {
		var line bytes.Buffer
		newLogger(&line, format, new(slog.LevelVar)).Warn("log lines lost", "lines", lost)
		return line.Bytes()
	}
	go func() {
		for line := range l.lines {
			_, err := w.Write(line)
			l.written <- err
		}
	}()
	return l
}

// Write implements io.Writer. It never fails, since an error could not be logged either.
func (l *lossyLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked {
		select {
		case err := <-l.written:
			l.writeEnded(err)
		default:
			l.lost++
			return len(line), nil
		}
	}
	text := bytes.Clone(line) // the caller reuses its buffer
	if l.lost > 0 {
		text = append(l.notice(l.lost), line...)
	}
	l.writing, l.lost = l.lost+1, 0 // if this write fails, the lines in the notice count as lost again
	l.lines <- text
	timeout := time.NewTimer(logTimeout)
	defer timeout.Stop()
	select {
	case err := <-l.written:
		l.writeEnded(err)
	case <-timeout.C:
		l.blocked = true
	}
	return len(line), nil
}

// writeEnded records the result of a write. The caller holds mu.
func (l *lossyLog) writeEnded(err error) {
	l.blocked = false
	if err != nil {
		l.lost += l.writing
	}
}
