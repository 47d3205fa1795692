package testkit

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"sync"
	"testing"
)

// tailBytes is how much of a log's end a failed test prints.
const tailBytes = 64 << 10

// Logger returns a logger for a node, whose last lines the test prints if it fails. Whole nodes do not repeat, so a second run
// with logs would not show the same failure.
//
// If GRAPEVINE_TEST_LOG is set, all lines go to standard error at once instead, also those at DEBUG.
func Logger(t testing.TB, name string) *slog.Logger {
	if os.Getenv("GRAPEVINE_TEST_LOG") != "" {
		options := &slog.HandlerOptions{Level: slog.LevelDebug}
		return slog.New(slog.NewTextHandler(os.Stderr, options)).With("of", name)
	}

	log := new(tail)
	PrintOnFailure(t, name, log.String)
	return slog.New(slog.NewTextHandler(log, nil))
}

// PrintOnFailure prints the last lines of a log when the test ends, if it has failed.
func PrintOnFailure(t testing.TB, name string, read func() string) {
	t.Cleanup(func() {
		if t.Failed() {
			var log tail
			io.WriteString(&log, read())
			t.Logf("the log of %s ends with:\n%s", name, &log)
		}
	})
}

// PrintFileOnFailure is PrintOnFailure for the log file of a process. Call it after the t.TempDir that has the file.
func PrintFileOnFailure(t testing.TB, path string) {
	PrintOnFailure(t, path, func() string {
		text, err := os.ReadFile(path)
		if err != nil {
			return err.Error()
		}
		return string(text)
	})
}

// tail keeps the end of a log, in bounded memory. The zero value is empty.
type tail struct {
	mu   sync.Mutex
	text bytes.Buffer // guarded by mu
}

// Write implements io.Writer.
func (l *tail) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text.Write(p)

	if excess := l.text.Len() - tailBytes; excess > 0 {
		restOfLine := bytes.IndexByte(l.text.Bytes()[excess:], '\n') + 1
		l.text.Next(excess + restOfLine)
	}
	return len(p), nil
}

// String returns the last lines.
func (l *tail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
