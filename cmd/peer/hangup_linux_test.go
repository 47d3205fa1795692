package main

import (
	"bufio"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// newTerminal opens a pseudoterminal. Closing master is like closing the terminal's window.
func newTerminal(t *testing.T) (master, terminal *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { master.Close() })
	var number uint32
	var unlock int32
	for request, to := range map[uintptr]unsafe.Pointer{syscall.TIOCGPTN: unsafe.Pointer(&number), syscall.TIOCSPTLCK: unsafe.Pointer(&unlock)} {
		if _, _, no := syscall.Syscall(syscall.SYS_IOCTL, master.Fd(), request, uintptr(to)); no != 0 {
			t.Fatal(no)
		}
	}
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })
	return master, terminal
}

// readLog opens the named pipe that a node logs to, and returns a function that reads until a line has a text.
func readLog(t *testing.T, fifo string) (log *os.File, until func(says string)) {
	t.Helper()
	log, err := os.OpenFile(fifo, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	lines := bufio.NewScanner(log)
	return log, func(says string) {
		t.Helper()
		log.SetReadDeadline(time.Now().Add(hang))
		for lines.Scan() {
			if strings.Contains(lines.Text(), says) {
				return
			}
		}
		t.Fatalf("the log does not say %q: %v", says, lines.Err())
	}
}

// A node continues when the reader of its log ends, reloads its settings at SIGHUP, and stops cleanly when its
// terminal closes.
func TestNodeOutlivesItsSurroundings(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	api, settings := loopback(t)
	inited(t, append([]string{"--home", home, "--alone"}, settings...)...)
	n := &runningNode{home: home, api: api, log: &testkit.Buffer{}}

	fifo := filepath.Join(t.TempDir(), "log")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, until := readLog(t, fifo)
	writer, err := os.OpenFile(fifo, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	// Under nohup(1) the tests ignore SIGHUP, and processes that they start would inherit that, but not a signal that is caught.
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGHUP)
	t.Cleanup(func() { signal.Stop(caught) })
	master, terminal := newTerminal(t)
	n.cmd = program.Command(t, "start", "--home", home)
	n.cmd.Stdin, n.cmd.Stderr = terminal, writer
	n.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true} // of standard input
	if err := n.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.cmd.Process.Kill(); n.cmd.Wait() })
	writer.Close()
	terminal.Close()
	until("node started")

	reader.Close()
	submit := func(payload string) {
		t.Helper()
		peer(t, "tx", "submit", payload, "--wait", "--api", n.api, "--key", filepath.Join(home, "client.key")).Want(t, cli.ExitOK)
	}
	submit("one")
	_, until = readLog(t, fifo)
	submit("two")
	until("log lines lost")

	clitest.Write(t, clitest.Read(t, home, configFile)+"\nlog_level = \"debug\"\nseed = 7\n", home, configFile)
	if err := n.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	until("changed=[log_level]")
	until("settings=[seed]")

	master.Close()
	until("the terminal has closed")
	until("node stopped")
	if n.cmd.Wait(); n.cmd.ProcessState.ExitCode() != cli.ExitOK {
		t.Errorf("it ended with %v", n.cmd.ProcessState)
	}
}

// A command that prints data ends without an error message when its reader ends.
func TestDataCommandsEndWithTheirReader(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	cmd := program.Command(t, "help", "settings")
	var errs strings.Builder
	cmd.Stdout, cmd.Stderr = w, &errs
	cmd.Run()
	if s := cmd.ProcessState.Sys().(syscall.WaitStatus); !s.Signaled() || s.Signal() != syscall.SIGPIPE || errs.Len() > 0 {
		t.Errorf("it ended with %v, and said %q", cmd.ProcessState, &errs)
	}
}
