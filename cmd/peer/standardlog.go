package main

import (
	"errors"
	"log"
	"log/slog"
	"runtime"
	"strings"
)

// redirectStandardLog gives the lines of Go's standard logger, which some libraries use, the level DEBUG. A line of log.Fatal, as of
// Badger's assertions, goes to onFatal instead. The process ends when that returns.
func redirectStandardLog(to *slog.Logger, onFatal func(failure error)) {
	log.SetFlags(0)
	log.SetOutput(standardLog{to, onFatal})
}

type standardLog struct {
	logger  *slog.Logger
	onFatal func(failure error)
}

// Write implements io.Writer.
func (s standardLog) Write(line []byte) (int, error) {
	text := strings.TrimSuffix(string(line), "\n")
	if isInFatal() {
		s.onFatal(errors.New(text))
	} else {
		s.logger.Debug(text)
	}
	return len(line), nil
}

// isInFatal reports whether log.Fatal, Fatalf or Fatalln is among the callers. Package log tells its writer in no other way.
func isInFatal() bool {
	var callers [8]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for {
		frame, more := frames.Next()
		if strings.HasPrefix(frame.Function, "log.Fatal") {
			return true
		}
		if !more {
			return false
		}
	}
}
