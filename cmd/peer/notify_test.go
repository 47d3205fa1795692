package main

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/node"
)

// A node reports its start, its status, reloads of its settings, and its stop to systemd.
func TestNodeTellsSystemd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "60000")
	until := func(says string) (heard string) {
		t.Helper()
		socket.SetReadDeadline(time.Now().Add(hang))
		for message := make([]byte, 4096); !strings.HasPrefix(heard, says); {
			n, err := socket.Read(message)
			if err != nil {
				t.Fatalf("it does not say %s: %v", says, err)
			}
			heard = string(message[:n])
		}
		return heard
	}

	// The socket queues only a few reports, and a slow start sends more. So the test reads from the beginning, as systemd does.
	addr, settings := loopback(t)
	n := &runningNode{home: filepath.Join(t.TempDir(), "alice"), api: addr}
	inited(t, append([]string{"--home", n.home, "--alone"}, settings...)...)
	n.launch(t)

	if said := until("READY=1\n"); !strings.Contains(said, "STATUS=height 0, neighbours 0") {
		t.Errorf("it said %q", said)
	}
	until("WATCHDOG=1\nSTATUS=height 0, neighbours 0")
	n.cmd.Process.Signal(syscall.SIGHUP)
	until("RELOADING=1\nMONOTONIC_USEC=")
	until("READY=1")
	n.cmd.Process.Signal(syscall.SIGTERM)
	until("STOPPING=1")
}

// If a restart cannot help, the exit code says so.
func TestEndThatARestartDoesNotMend(t *testing.T) {
	for want, err := range map[int]error{
		cli.ExitOK: nil, cli.ExitFailed: errors.New("the disk is full"), cli.ExitRefused: fmt.Errorf("network: %w: stop it", node.ErrSameIdentity),
	} {
		if got := cli.ExitCode(exitError(err)); got != want {
			t.Errorf("after %v the code is %d, want %d", err, got, want)
		}
	}
}
