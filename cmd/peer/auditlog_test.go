package main

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/auditlog"
)

// awaitLine waits until the node's log has a line that matches, after its time.
func (n *runningNode) awaitLine(t *testing.T, pattern string) {
	t.Helper()
	line := regexp.MustCompile(`(?m)^time=\S+ ` + pattern + `$`)
	testkit.Wait(t, "the log has "+pattern, func() bool { return line.MatchString(n.log.String()) })
}

// Log collectors rely on these lines and fields.
func TestAuditLinesKeepTheirFieldsAtEveryLevel(t *testing.T) {
	testkit.Slow(t)
	for _, level := range []string{"info", "error"} {
		t.Run(level, func(t *testing.T) {
			n := started(t)
			clitest.Write(t, "log_level = \""+level+"\"\n"+clitest.Read(t, n.home, configFile), n.home, configFile)
			testkit.NoError(t, n.cmd.Process.Signal(syscall.SIGHUP))
			n.awaitLine(t, `level=INFO msg="settings reloaded" file=.+ changed=\[.*\]`)

			token := peer(t, "token", "create", "--home", n.home, "--name", "ops", "--scope", "operate").Want(t, cli.ExitOK).Out
			clitest.Write(t, token, n.home, "ops.token")
			at := []string{"--api", n.api, "--token-file", filepath.Join(n.home, "ops.token")}
			peer(t, append(at, "tag", "set", "a=1")...).Want(t, cli.ExitOK)
			peer(t, append(at, "ledger", "prune", "1")...).Want(t, cli.ExitOK)
			peer(t, append(at, "step-down")...).Want(t, cli.ExitRefused)
			testkit.Must(http.Get("http://" + n.api + "/v1/status")).Body.Close()

			const operation, who = `level=INFO msg="api operation" route=/grapevine.v1.Node/`, ` client="token ops" remote=\S+ `
			n.awaitLine(t, `level=INFO msg="api tokens loaded" file=.+ tokens=1 anonymous=none`)
			n.awaitLine(t, operation+`SetTags`+who+`set=map\[a:1\] remove=\[\] outcome=done`)
			n.awaitLine(t, operation+`PruneLedger`+who+`keep=1 .*outcome=done`)
			n.awaitLine(t, operation+`StepDown`+who+`outcome=failed err=".*"`)
			n.awaitLine(t, `level=INFO msg="api request refused" route="GET /v1/status" client=anonymous remote=\S+ code=unauthenticated err=".*"`)
		})
	}
}

func TestPeerServesTheMetricOfLostLines(t *testing.T) {
	testkit.Slow(t)
	answer := testkit.Must(http.Get("http://" + started(t).api + "/metrics"))
	defer answer.Body.Close()
	metrics := string(testkit.Must(io.ReadAll(answer.Body)))
	for _, want := range []string{`grapevine_log_lines_lost_total{kind="audit"} 0`, "grapevine_ready 1", "go_goroutines"} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestOperationsWaitForAHungReaderSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := &logReader{free: make(chan struct{})}
		defer close(reader.free)
		log := auditlog.Logger(newLossyLog(reader, "text").logger(new(slog.LevelVar)), auditlog.Operation)

		begun := time.Now()
		var operations sync.WaitGroup
		for range 10 {
			operations.Go(func() { log.Info("operation") })
		}
		operations.Wait()
		if took := time.Since(begun); took != auditTimeout {
			t.Errorf("ten operations wait for %v, want %v", took, auditTimeout)
		}
	})
}

func TestRefusalsPushNoOperationOutOfTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := &changingReader{}
		reader.set(readerHung)
		out := newLossyLog(reader, "json")
		write := func(kind auditlog.Kind, message string, lines int) {
			for range lines {
				auditlog.Logger(out.logger(new(slog.LevelVar)), kind).Info(message, "text", strings.Repeat("x", maxQueuedLog/4))
			}
		}
		write(auditlog.Operation, "operation", 2) // the reader has the first
		write(auditlog.Refusal, "refusal", 10)
		write(auditlog.Operation, "operation", 3)
		write(auditlog.Refusal, "refusal", 10)
		reader.set(readerPrompt)
		out.flushAll()

		if log := reader.String(); strings.Count(log, `"operation"`) != 5 || !strings.Contains(log, `"audit_lines":20`) {
			t.Errorf("the log has %+v", reader.lines())
		}
	})
}

func TestEndOfTheLogCountsTheLastLostLines(t *testing.T) {
	reader := &logReader{gone: errors.New("disk full")}
	synctest.Test(t, func(t *testing.T) {
		out := newLossyLog(reader, "text")
		auditlog.Logger(out.logger(new(slog.LevelVar)), auditlog.Operation).Info("operation")
		reader.gone = nil
		out.flushAll()
	})
	if !strings.HasSuffix(reader.String(), "lines=1 audit_lines=1\n") {
		t.Errorf("the log is %q", reader.String())
	}
}

// fullPipe returns a pipe that takes no more bytes.
func fullPipe(t *testing.T) *os.File {
	r, w, err := os.Pipe()
	testkit.NoError(t, err)
	t.Cleanup(func() { r.Close(); w.Close() })

	raw := testkit.Must(w.SyscallConn())
	testkit.NoError(t, raw.Write(func(fd uintptr) (isDone bool) {
		for err == nil {
			_, err = syscall.Write(int(fd), []byte{'\n'})
		}
		return true
	}))
	return w
}

func TestLargeFailedPeerExitsThoughItsLogIsNotRead(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, flag string
		runs       bool
		code       int
	}{
		{"while it runs", "--log-format=text", true, cli.ExitFailed},
		{"at its start", "--listen=nonsense", false, cli.ExitUsage},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			api, settings := loopback(t)
			n := &runningNode{home: filepath.Join(t.TempDir(), "alice"), api: api}
			inited(t, append([]string{"--home", n.home, "--alone"}, settings...)...)
			cmd := program.Command(t, "start", "--home", n.home, tt.flag)
			cmd.Stderr = fullPipe(t)
			testkit.NoError(t, cmd.Start())
			exited := make(chan struct{})
			go func() { cmd.Wait(); close(exited) }()
			defer func() { cmd.Process.Kill(); <-exited }()

			if tt.runs {
				n.until(t, "the node is ready", func(ready bool, _ string) bool { return ready })
				testkit.NoError(t, os.Rename(filepath.Join(n.home, "journal"), filepath.Join(n.home, "moved")))
			}
			select {
			case <-exited:
			case <-time.After(testkit.Deadline()):
				t.Fatal("the peer still runs")
			}
			if got := cmd.ProcessState.ExitCode(); got != tt.code {
				t.Errorf("the exit code is %d, want %d", got, tt.code)
			}
		})
	}
}
