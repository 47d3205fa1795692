package local

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

// withApp returns a saved network of one peer with an application. The peer's program only sleeps.
func withApp(t *testing.T, command string) *Network {
	t.Helper()
	dir := t.TempDir()
	n := &Network{Version: stateVersion, Binary: filepath.Join(dir, "peer"), AppCommand: command, AppWorkDir: dir, dir: dir, Peers: []Peer{
		{Home: filepath.Join(dir, homeName(0)), API: "127.0.0.1:0", App: App{Address: "tcp://app:1", Dir: filepath.Join(dir, appDirName(0))}},
	}}
	if err := errors.Join(os.WriteFile(n.Binary, []byte("#!/bin/sh\nexec sleep 600\n"), 0o755), os.Mkdir(n.Peers[0].Home, 0o755), n.save()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { Down(dir, 0) })
	return n
}

// child waits until the application has written the ID of its child process, and returns that process.
func child(t *testing.T, a App) Process {
	t.Helper()
	file := filepath.Join(a.Dir, "child")
	var pid int
	testkit.WaitNoError(t, "the application has started its child", func() error {
		text, err := os.ReadFile(file)
		if err == nil {
			pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
		}
		return err
	})

	p, err := identify(pid)
	testkit.NoError(t, errors.Join(err, os.Remove(file)))
	return p
}

func TestApplicationsEndWithTheirChildren(t *testing.T) {
	n := withApp(t, `sh -c 'trap "" TERM; echo $$ >"$0"/child; exec sleep 600' {dir}; echo {address}`)
	for _, end := range []func() error{
		func() error { return KillApp(n.dir, 0) },
		func() error { _, err := Down(n.dir, 0); return err },
	} {
		before := n.Peers[0].Process
		if err := change(n.dir, func(opened *Network) (err error) { n = opened; _, err = n.start(0); return err }); err != nil {
			t.Fatal(err)
		}
		if before.PID != 0 && n.Peers[0].Process != before {
			t.Error("the peer was started again with its application")
		}
		stubborn := child(t, n.Peers[0].App)
		if err := end(); err != nil {
			t.Fatal(err)
		}
		if gone, err := stubborn.await(hang); !gone || err != nil {
			t.Errorf("the application's child still runs: %v", err)
		}
	}
	if err := errors.Join(os.Remove(n.Binary), Remove(n.dir)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(n.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory remains: %v", err)
	}
}

func TestApplicationThatEndsIsReportedWithItsOutput(t *testing.T) {
	n := withApp(t, "echo cannot listen on {address}; exit 1")
	if err := Start(t.Context(), n.dir, 0, hang); err == nil || !strings.Contains(err.Error(), "cannot listen on tcp://app:1") {
		t.Errorf("the error is %v, want the application's output", err)
	}
}

// The application may hold a block that its killed peer has not committed.
func TestApplicationRestartsWithItsPeer(t *testing.T) {
	n := withApp(t, `sleep 600 & echo $! >{dir}/child; wait`)
	var runs []Process
	for range 2 {
		if err := change(n.dir, func(opened *Network) (err error) { n = opened; _, err = n.start(0); return err }); err != nil {
			t.Fatal(err)
		}
		runs = append(runs, child(t, n.Peers[0].App))
		if err := Kill(n.dir, 0); err != nil {
			t.Fatal(err)
		}
	}
	if gone, err := runs[0].await(hang); !gone || err != nil {
		t.Errorf("the first application still runs: %v", err)
	}
}
