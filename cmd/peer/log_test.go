package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/auditlog"
)

// logReader is the reader of a log, which can end or stop reading.
type logReader struct {
	bytes.Buffer
	gone error
	free chan struct{} // while not nil, the reader is blocked until this is closed
}

func (r *logReader) Write(line []byte) (int, error) {
	if r.free != nil {
		<-r.free
	}
	if r.gone != nil {
		return 0, r.gone
	}
	return r.Buffer.Write(line)
}

// A log whose reader has ended, or does not read, does not block its writers for long, and later says how much was lost.
func TestLogGoesOnWithoutItsReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := &logReader{}
		out := newLossyLog(reader, "text")
		log := out.logger(new(slog.LevelVar))
		says := func(want ...string) {
			t.Helper()
			synctest.Wait()
			lines := strings.Split(strings.TrimSpace(reader.String()), "\n")
			reader.Reset()
			if len(lines) != len(want) {
				t.Fatalf("%d lines, want %d: %q", len(lines), len(want), lines)
			}
			for i := range want {
				if !strings.HasSuffix(lines[i], want[i]) {
					t.Errorf("line %d is %q, want %q", i, lines[i], want[i])
				}
			}
		}
		log.Info("one")
		says("msg=one")

		reader.gone = errors.New("broken pipe")
		for range 3 {
			log.Info("lost")
		}
		reader.gone = nil
		log.Info("two")
		says(`level=WARN msg="log lines lost" lines=3`, "msg=two")

		reader.free = make(chan struct{})
		begun := time.Now()
		for range 5 {
			log.Info("waits", "text", strings.Repeat("x", maxQueuedLog/2)) // the reader has the first line, and the queue two more
		}
		if took := time.Since(begun); took != logTimeout {
			t.Errorf("five lines that nobody reads took %v, want %v", took, logTimeout)
		}
		close(reader.free)
		synctest.Wait()
		log.Info("three")
		log.Info("four")
		says("xx", `msg="log lines lost" lines=2`, "xx", "xx", "msg=three", "msg=four")
	})
}

// slowReader takes some time for each write.
type slowReader struct {
	pause time.Duration
	lines atomic.Int64
}

func (r *slowReader) Write(text []byte) (int, error) {
	time.Sleep(r.pause)
	r.lines.Add(int64(bytes.Count(text, []byte("\n"))))
	return len(text), nil
}

func TestSlowReaderDoesNotSetThePaceOfTheWriter(t *testing.T) {
	const lines, interval = 5000, 20 * time.Millisecond
	for _, pause := range []time.Duration{10 * time.Millisecond, 400 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			reader := &slowReader{pause: pause}
			out := newLossyLog(reader, "text")
			begun := time.Now()
			for range lines {
				time.Sleep(interval)
				fmt.Fprintln(kindWriter{out: out}, "block accepted")
			}
			waited := time.Since(begun) - lines*interval

			out.flush()
			if limit := logTimeout + time.Since(begun)/logWaitShare; waited > limit || reader.lines.Load() != lines {
				t.Errorf("with pauses of %v the writer waits for %v, want at most %v; %d lines are written", pause, waited, limit, reader.lines.Load())
			}
		})
	}
}

// narrowReader takes 16 KiB a second.
type narrowReader struct{ testkit.Buffer }

func (r *narrowReader) Write(text []byte) (int, error) {
	time.Sleep(time.Duration(len(text)) * time.Second / (16 << 10))
	return r.Buffer.Write(text)
}

func TestSlowReaderGetsTheEndOfTheLogAfterAFailure(t *testing.T) {
	for _, lines := range []int{5, 500, 2000} {
		synctest.Test(t, func(t *testing.T) {
			var reader narrowReader
			out := newLossyLog(&reader, "text")
			for range lines {
				fmt.Fprintln(kindWriter{out: out}, strings.Repeat("x", 1000))
			}
			fmt.Fprintln(kindWriter{out: out}, "stopped")

			begun := time.Now()
			out.flush()
			log := reader.String()
			if took := time.Since(begun); took > 3*logTimeout || !strings.HasSuffix(log, "x\nstopped\n") {
				t.Errorf("%d lines: after %v the log ends with %q", lines, took, log[len(log)-20:])
			}

			counted := strings.Count(log, "x\n")
			for _, notice := range lostLines.FindAllStringSubmatch(log, -1) {
				counted += testkit.Must(strconv.Atoi(notice[1]))
			}
			if counted != lines {
				t.Errorf("%d of %d lines are written or counted as lost", counted, lines)
			}
		})
	}
}

// logAndEnd writes 200 lines of 1 kB to the log of peer start. It returns how long the log then takes to end.
func logAndEnd(reader io.Writer, failure error) time.Duration {
	defer log.SetFlags(log.Flags())
	defer log.SetOutput(log.Writer())
	logger, _, flush := defaultSettings().openLog(reader, new(slog.LevelVar))
	for range 200 {
		logger.Info(strings.Repeat("x", 1000))
	}

	begun := time.Now()
	flush(failure)
	return time.Since(begun)
}

func TestOnlyACleanStopWaitsForAReaderThatKeepsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reader narrowReader
		logAndEnd(&reader, nil)
		if lines := strings.Count(reader.String(), "x\n"); lines != 200 {
			t.Errorf("a clean stop delivers %d of 200 lines", lines)
		}

		if took := logAndEnd(new(narrowReader), errors.New("disk")); took > 3*logTimeout {
			t.Errorf("a failure waits for %v", took)
		}
	})
}

func TestHungReaderDoesNotHoldACleanStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := &logReader{free: make(chan struct{})}
		defer close(reader.free)
		if took := logAndEnd(reader, nil); took > 3*time.Second {
			t.Errorf("the stop waits for %v", took)
		}
	})
}

var lostLines = regexp.MustCompile(`"log lines lost" lines=(\d+)`)

// With log_format = "json" all lines of a start that fails are JSON, whatever is wrong.
func TestFailedStartSpeaksJSON(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	inited(t, "--home", home)
	config := clitest.Read(t, home, configFile)
	for _, tt := range []struct {
		name, config string
		args, env    []string
		code         int
		says         string
	}{
		{"file", "log_format = \"json\"\n", []string{"--listen=nonsense"}, nil, cli.ExitUsage, "nonsense"},
		{"flag", "fanuot = 3\n", []string{"--log-format=json"}, nil, cli.ExitUsage, "fanuot"},
		{"file that is no TOML", "  log_format='json'\nlisten = [\n", nil, nil, cli.ExitUsage, configFile},
		{"environment, wrong flag", "", []string{"--nonsense"}, []string{"GRAPEVINE_LOG_FORMAT=json"}, cli.ExitUsage, "--nonsense"},
		{"while opening", "log_format = \"json\"\n", []string{"--listen=/ip4/192.0.2.1/udp/0/quic-v1"}, nil, cli.ExitFailed, "192.0.2.1"},
	} {
		clitest.Write(t, tt.config+config, home, configFile)
		cmd := program.Command(t, append([]string{"start", "--home", home}, tt.args...)...)
		cmd.Env = append(os.Environ(), tt.env...)
		r := clitest.Run(t, cmd).Want(t, tt.code)
		var last struct{ Time, Level, Msg, Err string }
		for line := range strings.Lines(r.Err) {
			if err := json.Unmarshal([]byte(line), &last); err != nil {
				t.Errorf("%s: %v: %s", tt.name, err, line)
			}
		}
		if _, err := time.Parse(time.RFC3339, last.Time); err != nil || last.Level != "ERROR" || last.Msg != "node does not start" || !strings.Contains(last.Err, tt.says) {
			t.Errorf("%s: the last line is %+v, %v", tt.name, last, err)
		}
	}
}

// A node that fails while it runs has logged why.
func TestFailedRunIsNotReportedTwice(t *testing.T) {
	root := newRoot()
	start, _, err := root.Find([]string{"start"})
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	start.SetErr(&log)
	if logFailedStart(start, errors.New("text is for people")) {
		t.Error("without log_format the reason is kept from people")
	}
	start.Flags().Set("log-format", "json")
	if !logFailedStart(start, fmt.Errorf("wrapped: %w", runError{errors.New("disk")})) || log.Len() > 0 {
		t.Errorf("said again: %s", &log)
	}
}

// Badger ends the process by log.Fatal if an assertion fails. Its other lines are for debugging.
func TestFatalErrorOfALibraryIsLogged(t *testing.T) {
	const childVariable = "FATAL_LOG_CHILD"
	if os.Getenv(childVariable) != "" {
		defaultSettings().openLog(os.Stderr, new(slog.LevelVar))
		log.Print("a detail")
		log.Fatalf("%s", "Arena too small")
	}

	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), childVariable+"=1")
	out, err := child.CombinedOutput()
	if err == nil || !regexp.MustCompile(`ERROR.*Arena too small`).Match(out) || bytes.Contains(out, []byte("a detail")) {
		t.Errorf("the process ends with %v, and has logged %q", err, out)
	}
}

// fillingWriter takes only so many further bytes, as a disk does.
type fillingWriter struct {
	strings.Builder
	room int
}

func (w *fillingWriter) Write(p []byte) (int, error) {
	n := min(len(p), w.room)
	w.room -= n
	w.Builder.Write(p[:n])
	if n < len(p) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

// A reader of JSON would drop a notice that follows half a line.
func TestNoticeOfLostLinesBeginsALine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &fillingWriter{room: 5}
		log := newLossyLog(out, "json")
		log.add(auditlog.Operation, []byte(`{"msg":"first"}`+"\n"))
		synctest.Wait()

		out.room = 1000
		log.add(auditlog.Operation, []byte(`{"msg":"second"}`+"\n"))
		synctest.Wait()

		lines := strings.Split(out.String(), "\n")
		if len(lines) != 4 || lines[0] != `{"msg` || !strings.Contains(lines[1], "log lines lost") || lines[2] != `{"msg":"second"}` {
			t.Errorf("the log is %q", lines)
		}
	})
}
