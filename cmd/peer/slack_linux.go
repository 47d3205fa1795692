package main

import (
	"os"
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
	program, err := os.Executable()
	if err != nil || timerSlack() != defaultSlack {
		return
	}
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(nodeSlack), 0)
	if timerSlack() == nodeSlack {
		syscall.Exec(program, os.Args, os.Environ())
	}
}

// timerSlack returns the slack of the calling thread.
func timerSlack() time.Duration {
	slack, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
	return time.Duration(slack)
}
