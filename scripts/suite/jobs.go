package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"
)

const (
	// testTimeout ends tests that hang, and not those on a busy machine.
	testTimeout = "1h"
	// stopTimeout is how long an interrupted job has to stop its peers.
	stopTimeout = 20 * time.Second
	// exitSkipped is the exit code of a script that lacks a tool.
	exitSkipped = 77
)

// job is a part of a step. Its function fills in the result, and may write lines of progress.
type job struct {
	step, name string
	run        func(ctx context.Context, r *result, progress io.Writer)
}

// verdict is the outcome of a job or a test, in the words of go test -json.
type verdict string

const (
	passed  verdict = "pass"
	skipped verdict = "skip"
	failed  verdict = "fail"
)

func (v verdict) String() string {
	return map[verdict]string{passed: "ok", skipped: "skipped", failed: "FAILED"}[v]
}

// result is the outcome of a job.
type result struct {
	job
	verdict verdict
	output  bytes.Buffer // shown if the job has failed
	tests   []testResult
	skips   []skip

	took      time.Duration
	processor time.Duration // without processes that detach themselves, as a testnet's peers do
}

// testResult is the outcome of a test, with all its subtests.
type testResult struct {
	name      string // with its package
	verdict   verdict
	took      time.Duration
	processor time.Duration // zero: it has shared its process
}

// command returns a command whose output the result gets. An interrupt reaches its children too.
func (r *result) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = &r.output, &r.output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = stopTimeout
	return cmd
}

// execute runs a command, and records its verdict and its processor time.
func (r *result) execute(cmd *exec.Cmd) {
	err := cmd.Run()
	if cmd.ProcessState != nil {
		r.processor += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}

	r.verdict = passed
	if err != nil {
		r.verdict = failed
		fmt.Fprintln(&r.output, err)
	}
}

// script returns the job of a step in steps.sh.
func script(step string) job {
	return job{step, "steps.sh", func(ctx context.Context, r *result, _ io.Writer) {
		cmd := r.command(ctx, "scripts/suite/steps.sh", step)
		r.execute(cmd)
		r.skips = skipsIn("step "+step, r.output.String())
		if cmd.ProcessState.ExitCode() == exitSkipped {
			r.verdict = skipped
		}
	}}
}

// goTest returns a job that runs go test, or none if there are no packages. Vet has a step of its own.
func goTest(step, name string, packages []*goPackage, flags ...string) []job {
	if len(packages) == 0 {
		return nil
	}
	args := append([]string{"test", "-json", "-vet=off", "-count=1", "-shuffle=on", "-timeout", testTimeout}, flags...)
	for _, p := range packages {
		args = append(args, "./"+p.dir)
	}

	return []job{{step, name, func(ctx context.Context, r *result, progress io.Writer) {
		events := &eventLog{out: progress, step: step, packages: packages}
		cmd := r.command(ctx, "go", args...)
		cmd.Stdout = events
		r.execute(cmd)
		r.tests, r.skips = events.tests, events.skips
	}}}
}

// halfOfProcessors is the number of packages at once for a go test that runs beside another.
func halfOfProcessors() string { return strconv.Itoa(max(runtime.GOMAXPROCS(0)/2, 1)) }

// testBinary has the tests of a package. The first job that needs it builds it.
type testBinary struct {
	*goPackage
	path string

	once     sync.Once
	buildErr error
}

func newTestBinary(p *goPackage, work string) *testBinary {
	return &testBinary{goPackage: p, path: filepath.Join(work, "tests", p.dir, filepath.Base(p.dir)+".test")}
}

// build charges its time to the result of the first caller. Like go test, it omits the debugger's tables.
func (b *testBinary) build(ctx context.Context, r *result) error {
	b.once.Do(func() {
		r.execute(r.command(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", b.path, "./"+b.dir))
		if r.verdict == failed {
			b.buildErr = errors.New("the tests of " + b.dir + " do not compile")
		}
	})
	return b.buildErr
}

// test returns the job of one test. It gets one processor: the goroutines of a simulated network wake each other all the
// time, and a second one would mostly look for work.
func (b *testBinary) test(step, name string) job {
	return job{step, b.dir + " " + name, func(ctx context.Context, r *result, _ io.Writer) {
		if err := b.build(ctx, r); err != nil {
			r.verdict = failed
			fmt.Fprintln(&r.output, err)
			return
		}

		begun, building := time.Now(), r.processor
		cmd := r.command(ctx, b.path, "-test.run=^"+name+"$", "-test.v", "-test.cpu=1", "-test.paniconexit0", "-test.timeout="+testTimeout)
		cmd.Dir = b.dir
		r.execute(cmd)

		r.skips = skipsIn(b.dir, r.output.String())
		hasPassed := bytes.Contains(r.output.Bytes(), []byte("--- PASS: "+name+" "))
		if r.verdict == passed && !hasPassed {
			r.verdict = skipped
		}
		r.tests = []testResult{{r.name, r.verdict, time.Since(begun), r.processor - building}}
	}}
}
