package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestAllThreadsOfANodeHaveItsTimerSlack(t *testing.T) {
	if _, err := os.ReadFile(fmt.Sprintf("/proc/%d/timerslack_ns", os.Getppid())); err != nil || timerSlack() != defaultSlack {
		t.Skipf("the test needs the default slack, and CAP_SYS_NICE to read that of others: it has %v, %v", timerSlack(), err)
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", started(t).cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		got, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if want := fmt.Sprintln(nodeSlack.Nanoseconds()); string(got) != want && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("thread %s has %q (%v), want %q", thread.Name(), got, err, want)
		}
	}
}

// Tools such as pkill and pgrep find a process by the name of the link through which it was started.
func TestNodeKeepsTheNameOfItsLink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "grapevine")
	testkit.NoError(t, os.Symlink(program.Path(t), link))
	if name := nameAtExit(t, exec.Command(link, "start", "--help")); name != "grapevine" {
		t.Errorf("the process has the name %q, want grapevine", name)
	}
}

// An upgrade may replace the file just after the start. The process has to remain the program that it is.
func TestNodeExecutesNoOtherProgram(t *testing.T) {
	path := filepath.Join(t.TempDir(), "peer")
	clitest.Run(t, exec.Command("cp", program.Path(t), path)).Want(t, 0) // a file that this process writes may be busy in its children
	old := testkit.Must(os.Open(path))
	defer old.Close()
	testkit.NoError(t, errors.Join(os.Remove(path), os.WriteFile(path, []byte("#!/bin/sh\nexit 9\n"), 0o755)))
	cmd := &exec.Cmd{Path: "/proc/self/fd/3", Args: []string{path, "start", "--help"}, ExtraFiles: []*os.File{old}}
	clitest.Run(t, cmd).Want(t, cli.ExitOK)
}

// nameAtExit runs a command, and returns the name that its process has had last.
func nameAtExit(t *testing.T, cmd *exec.Cmd) string {
	out := testkit.Must(cmd.StdoutPipe())
	testkit.NoError(t, cmd.Start())
	testkit.Must(io.ReadAll(out))
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", cmd.Process.Pid)) // it remains until Wait
	testkit.NoError(t, errors.Join(err, cmd.Wait()))
	return strings.TrimSpace(string(name))
}
