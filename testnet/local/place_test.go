package local

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/internal/text/suggest"
)

func TestPeersGetNoSettingsOfTheShell(t *testing.T) {
	t.Setenv("GRAPEVINE_API", "127.0.0.1:9700")
	t.Setenv("OTHER", "stays")
	if env := strings.Join(peerEnvironment(3), "\n"); strings.Contains(env, "GRAPEVINE_") || !strings.Contains(env, "\nOTHER=stays") {
		t.Errorf("a peer gets\n%s", env)
	}
}

// A network that was renamed while it runs is the same; a copy has nothing of the original's but what is in its files.
func TestWhatLiesInTheDirectoryCounts(t *testing.T) {
	for _, release := range []string{"this", "an earlier"} {
		t.Run("saved by "+release+" release", func(t *testing.T) {
			root := t.TempDir()
			in := func(name string) string { return filepath.Join(root, name) }
			save := func(name string, p Process) {
				t.Helper()
				if err := os.Mkdir(in(name), 0o755); err != nil {
					t.Fatal(err)
				}
				n := &Network{Version: stateVersion, Peers: []Peer{{Home: filepath.Join(in(name), "peer-0"), Process: p}}, dir: in(name)}
				if err := n.save(); err != nil {
					t.Fatal(err)
				}
				if release != "this" {
					text, err := os.ReadFile(statePath(in(name)))
					if err != nil {
						t.Fatal(err)
					}
					text = []byte(strings.Replace(string(text), `"directory"`, `"unknown"`, 1))
					if err := os.WriteFile(statePath(in(name)), text, 0o644); err != nil {
						t.Fatal(err)
					}
				}
			}
			is := func(name string, want Process) *Network {
				t.Helper()
				n, err := Open(in(name))
				if err != nil || n.Peers[0].Home != filepath.Join(in(name), "peer-0") || n.Peers[0].Process != want {
					t.Fatalf("%s holds %+v, %v: want its own home, and process %+v", name, n, err, want)
				}
				return n
			}
			p, _ := sleeper(t)
			save("first", p)
			is("first", p)
			if err := os.CopyFS(in("copy"), os.DirFS(in("first"))); err != nil {
				t.Fatal(err)
			}
			is("copy", Process{})
			if _, err := openOrCreate(Config{Dir: in("copy")}); !errors.Is(err, ErrRunning) || !strings.Contains(err.Error(), "down --dir "+suggest.Quote(in("first"))) {
				t.Errorf("starting a copy beside the original: %v, want ErrRunning and what to stop", err)
			}
			if err := Start(t.Context(), in("copy"), 0, time.Second); !errors.Is(err, ErrRunning) {
				t.Errorf("starting a peer of a copy beside the original: %v, want ErrRunning", err)
			}
			if stopped, err := Down(in("copy"), hang); err != nil || stopped[0].How != "not running" {
				t.Errorf("stopping the copy: %+v, %v", stopped, err)
			}
			runs(t, p, true)

			if err := os.Rename(in("first"), in("renamed")); err != nil {
				t.Fatal(err)
			}
			is("renamed", p)
			if release == "this" { // earlier ones left nothing by which the two can be told apart
				save("first", Process{})
				is("renamed", p)
			}
			if stopped, err := Down(in("renamed"), hang); err != nil || stopped[0].How != "stopped" {
				t.Errorf("stopping what was renamed: %+v, %v", stopped, err)
			}
			runs(t, p, false)
		})
	}
}

// Who interrupts the start of one peer is told that it goes on, and not what it has logged so far.
func TestStartInterrupted(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "peer")
	if err := os.WriteFile(program, []byte("#!/bin/sh\necho a line of the log\nexec sleep 60\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "peer-0"), 0o755); err != nil {
		t.Fatal(err)
	}
	n := &Network{Version: stateVersion, Binary: program, Peers: []Peer{{Home: filepath.Join(dir, "peer-0"), API: "127.0.0.1:1"}}, dir: dir}
	if err := n.save(); err != nil {
		t.Fatal(err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	err := Start(interrupted, dir, 0, hang)
	if err == nil || !strings.HasPrefix(err.Error(), "interrupted: peer 0 is still starting; peer testnet status") || strings.Contains(err.Error(), "a line of the log") {
		t.Errorf("it ended with %v", err)
	}
	if stopped, err := Down(dir, hang); err != nil || stopped[0].How != "stopped" {
		t.Errorf("stopping it: %+v, %v: want that it had gone on", stopped, err)
	}
}
