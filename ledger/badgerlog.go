package ledger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// badgerLog passes Badger's log lines to slog: errors and warnings at level WARN, and all
// others at level DEBUG.
type badgerLog struct {
	logger      *slog.Logger
	errorLogged chan struct{} // buffered; receives a value when firstError is set
	mu          sync.Mutex
	firstError  error // guarded by mu; the first error that Badger has logged since takeError was last called

	readErrors map[string]error // guarded by mu; by key: why its value could not be read
}

func newBadgerLog(l *slog.Logger) *badgerLog {
	return &badgerLog{logger: l, errorLogged: make(chan struct{}, 1)}
}

// Errorf logs an error, and stores it for takeError. This is necessary because Badger does not return
// all errors: if it cannot sync its value log, or drops a table with a wrong checksum, it only logs this.
func (b *badgerLog) Errorf(format string, args ...any) {
	if isReadError(format) {
		b.debug(format, args)
		b.noteReadError(args) // the read returns it, and readErrorLog logs it with the remedy
		return
	}
	text := formatLine(format, args)
	b.logger.Warn("badger", "error", text)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.firstError == nil {
		b.firstError = errors.New(text)
		b.errorLogged <- struct{}{} // does not block, since takeError has emptied the channel
	}
}

// isReadError reports whether a format is one with which Badger logs a failed read. A read may run
// at the same time as a commit, and its error does not concern the commit. The formats are from Badger's iterator.go and value.go. A
// test checks the first one.
func isReadError(format string) bool {
	for _, prefix := range []string{"Unable to read: ", "Key: %v, Version : ", "Invalid read: "} {
		if strings.HasPrefix(format, prefix) {
			return true
		}
	}
	return false
}

// noteReadError stores the cause of a failed read, given the arguments of a log line. Badger does not return the cause, but an empty value.
func (b *badgerLog) noteReadError(args []any) {
	if len(args) == 0 {
		return
	}
	key, hasKey := args[0].([]byte)
	cause, hasCause := args[len(args)-1].(error)
	if !hasKey || !hasCause {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.readErrors == nil || len(b.readErrors) >= maxReadErrors {
		b.readErrors = map[string]error{}
	}
	b.readErrors[string(key)] = cause
}

// readError returns why Badger could not read the value of a key from the value log.
func (b *badgerLog) readError(key []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if cause := b.readErrors[string(key)]; cause != nil {
		return fmt.Errorf("value log: %s", strings.Join(strings.Fields(cause.Error()), " "))
	}
	return errors.New("the value log cannot be read")
}

// takeError returns the first error that Badger has logged since the last call of takeError.
func (b *badgerLog) takeError() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.firstError
	b.firstError = nil
	if err != nil { // empty errorLogged, so that Errorf can send again
		select {
		case <-b.errorLogged:
		default: // limitRetries has already received the value
		}
	}
	return err
}

// retryTime is the maximum time for Badger's retries after an error (a guess). Badger itself
// retries every second without a limit.
const retryTime = 5 * time.Second

// limitRetries calls a function that calls Badger. If Badger logs an error and the function has not
// returned after retryTime, limitRetries returns the logged error. The function then continues in the
// background until the process ends.
func (b *badgerLog) limitRetries(call func() error) error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	select {
	case err := <-done:
		return err
	case <-b.errorLogged:
	}
	timer := time.NewTimer(retryTime)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return fmt.Errorf("%w (and the call has not returned after %v)", b.takeError(), retryTime)
	}
}

func (b *badgerLog) Warningf(format string, args ...any) {
	b.logger.Warn("badger", "warning", formatLine(format, args))
}

func (b *badgerLog) Infof(format string, args ...any)  { b.debug(format, args) }
func (b *badgerLog) Debugf(format string, args ...any) { b.debug(format, args) }

func (b *badgerLog) debug(format string, args []any) {
	if b.logger.Enabled(context.Background(), slog.LevelDebug) {
		b.logger.Debug("badger", "info", formatLine(format, args))
	}
}

func formatLine(format string, args []any) string {
	return strings.TrimSpace(fmt.Sprintf(format, args...))
}
