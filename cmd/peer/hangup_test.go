package main

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli/clitest"
	"grapevine/dissemination"
	"grapevine/ledger"
)

func TestSettingsAreReadAnew(t *testing.T) {
	home := filepath.Join(t.TempDir(), "alice")
	inited(t, "--home", home)
	s, flags := defaultSettings(), pflag.NewFlagSet("", pflag.ContinueOnError)
	s.addFlags(flags)
	if err := flags.Parse([]string{"--block-timeout=1s", "--api-hosts=b", "--api-hosts=c", "--listen=/ip4/127.0.0.1/tcp/1"}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(home, configFile)
	clitest.Write(t, "pool_max_txs = 7\n", path)
	cfg, err := s.loadHome(home, flags)
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	var hosts []string
	var kept ledger.Keep
	r := &startedNode{settings: s, flags: flags, cfg: cfg, level: new(slog.LevelVar), setHosts: func(names []string) error { hosts = names; return nil }}
	r.setKeep = func(k ledger.Keep) { kept = k }
	r.setGossip = func(dissemination.Gossip) error { return nil }
	r.cfg.Logger = newLogger(&log, "text", r.level)
	for _, step := range []struct {
		config string
		level  slog.Level
		says   []string
	}{
		{"pool_max_txs = 7\n", slog.LevelInfo, []string{"changed=[]"}},
		{"log_level = \"debug\"\nseed = 3\nblock_timeout = \"5s\"\n", slog.LevelDebug, []string{"changed=[log_level]", "settings=\"[pool_max_txs seed]\""}}, // a flag has block_timeout
		{"log_level = \"loud\"\n", slog.LevelDebug, []string{"not reloaded", "loud"}},
		{"log_level = \"info\"\nbootstrap = [\"nowhere\"]\n", slog.LevelDebug, []string{"not reloaded", "nowhere"}},
		{"pool_max_txs = 7\nkeep = \"30d\"\n", slog.LevelInfo, []string{"changed=\"[log_level keep]\""}},
	} {
		clitest.Write(t, step.config, path)
		r.reload()
		for _, says := range step.says {
			if !strings.Contains(log.String(), says) {
				t.Errorf("after %q the log does not say %q:\n%s", step.config, says, &log)
			}
		}
		if strings.Contains(log.String(), "restart") != strings.Contains(step.config, "seed") || r.level.Level() != step.level {
			t.Errorf("after %q the level is %v, and the log says\n%s", step.config, r.level, &log)
		}
		log.Reset()
	}
	if want := (ledger.Keep{Age: 30 * 24 * time.Hour}); kept != want {
		t.Errorf("the ledger keeps %v, want %v", kept, want)
	}
	if hosts != nil {
		t.Errorf("names that have not changed were set to %q", hosts)
	}

	r.flags, r.settings.APIHosts = pflag.NewFlagSet("", pflag.ContinueOnError), nil
	clitest.Write(t, "api_hosts = [\"new\"]\n", path)
	if r.reload(); !slices.Equal(hosts, []string{"new"}) {
		t.Errorf("the names are %q:\n%s", hosts, &log)
	}
}

// A process with a terminal stops when that closes, even if the signal comes a moment earlier. A service has no terminal.
func TestHangups(t *testing.T) {
	for _, tt := range []struct {
		name           string
		open           func(begun time.Time) func() bool
		closed, reload int
	}{
		{"a service", func(time.Time) func() bool { return nil }, 0, 1},
		{"a terminal that stays", func(time.Time) func() bool { return func() bool { return true } }, 0, 1},
		{"a terminal that closes", func(begun time.Time) func() bool {
			return func() bool { return time.Since(begun) < terminalDelay/2 }
		}, 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := sighupHandler{signals: make(chan os.Signal, 1), terminalOpen: tt.open(time.Now())}
			closed, reload := 0, 0
			go h.handle(t.Context(), func() { closed++ }, func() { reload++ })
			h.signals <- syscall.SIGHUP
			time.Sleep(2 * terminalDelay)
			if synctest.Wait(); closed != tt.closed || reload != tt.reload {
				t.Errorf("%s: closed %d times and reloaded %d times, want %d and %d", tt.name, closed, reload, tt.closed, tt.reload)
			}
		})
	}
}
