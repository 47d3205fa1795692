package main

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// defaultSlack is how much later than asked Linux may end a thread's sleep, unless the service manager has set another value.
	defaultSlack = 50 * time.Microsecond
	// nodeSlack is that time for a node. While any goroutine runs, Go's monitor thread sleeps for only 20 µs at a time. With the default
	// it wakes up so often that it takes a sixth of the processor time of small blocks (measured). A longer time would save little more,
	// and would delay the goroutines that wait while another one syncs a file.
	nodeSlack = 250 * time.Microsecond
)

// Only init is sure to run on the main thread.
func init() {
	if len(os.Args) > 1 && os.Args[1] == "start" {
		raiseTimerSlack()
	}
}

// raiseTimerSlack gives all threads of the process nodeSlack. A thread inherits its slack, and the monitor thread exists before any Go code
// runs. So the program replaces itself by a new start with the same process ID. If that fails, it goes on as it is.
func raiseTimerSlack() {
	program, isKnown := startedAs()
	if !isKnown || timerSlack() != defaultSlack {
		return
	}
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(nodeSlack), 0)
	if timerSlack() == nodeSlack {
		syscall.Exec(program, os.Args, os.Environ())
	}
}

// startedAs returns the path by which the program was started, if that still leads to the running file. The resolved path of os.Executable
// would change the name of a process that was started through a link, and may be that of a newer program, or of the dynamic loader.
func startedAs() (path string, ok bool) {
	path, pathErr := exec.LookPath(os.Args[0])
	found, foundErr := os.Stat(path)
	running, runningErr := os.Stat("/proc/self/exe")
	return path, errors.Join(pathErr, foundErr, runningErr) == nil && os.SameFile(found, running)
}

// timerSlack returns the slack of the calling thread.
func timerSlack() time.Duration {
	slack, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
	return time.Duration(slack)
}
