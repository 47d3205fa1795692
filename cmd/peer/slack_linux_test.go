package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"testing"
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
