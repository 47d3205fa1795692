package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// eventLog reads the output of go test -json. It prints a line for each package, and the output of what has failed.
type eventLog struct {
	out      io.Writer
	step     string
	packages []*goPackage // that go test has been given

	partial  []byte  // a line without its end
	held     []event // the output of the tests and packages that have not passed
	finished int     // packages
	tests    []testResult
	skips    []skip
}

// Write implements io.Writer.
func (l *eventLog) Write(p []byte) (int, error) {
	l.partial = append(l.partial, p...)
	for {
		line, rest, isWhole := bytes.Cut(l.partial, []byte("\n"))
		if !isWhole {
			return len(p), nil
		}
		l.partial = rest

		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			fmt.Fprintf(l.out, "%s\n", line)
			continue
		}
		l.handle(e)
	}
}

func (l *eventLog) handle(e event) {
	isEnd := slices.Contains([]verdict{passed, skipped, failed}, verdict(e.Action))
	switch {
	case e.Action == "build-output":
		fmt.Fprint(l.out, e.Output)
	case e.Action == "output":
		l.held = append(l.held, e)
	case isEnd && e.Test == "":
		l.endPackage(e)
	case isEnd:
		l.endTest(e)
	}
}

// noteSkip records a skipped test. The last line of its log has the reason.
func (l *eventLog) noteSkip(e event) {
	s := skip{test: e.Test}
	for _, p := range l.packages {
		if p.importPath == e.Package {
			s.owner = p.dir
		}
	}
	for _, h := range l.held {
		if logged := logLine.FindStringSubmatch(h.Output); logged != nil && h.Package == e.Package && h.Test == e.Test {
			s.reason = logged[1]
		}
	}
	l.skips = append(l.skips, s)
}

func (l *eventLog) endTest(e event) {
	if verdict(e.Action) == skipped {
		l.noteSkip(e)
	}
	if verdict(e.Action) != failed {
		l.held = slices.DeleteFunc(l.held, func(h event) bool { return h.Package == e.Package && h.Test == e.Test })
	}

	isSubtest := strings.Contains(e.Test, "/")
	if !isSubtest {
		took := time.Duration(e.Elapsed * float64(time.Second))
		l.tests = append(l.tests, testResult{name: e.Package + " " + e.Test, verdict: verdict(e.Action), took: took})
	}
}

// endPackage also prints the output of tests that have never ended, as after a panic or a time-out.
func (l *eventLog) endPackage(e event) {
	var output strings.Builder
	for _, h := range l.held {
		if h.Package == e.Package && verdict(e.Action) == failed {
			output.WriteString(h.Output)
		}
	}
	l.held = slices.DeleteFunc(l.held, func(h event) bool { return h.Package == e.Package })

	l.finished++
	fmt.Fprintf(l.out, "%s%-9s %-7v %6.1f s  %s (%d of %d)\n", &output, l.step, verdict(e.Action), e.Elapsed, e.Package, l.finished, len(l.packages))
}
