package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/peer/internal/systemd"
	"grapevine/dissemination"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/auditlog"
	"grapevine/ledger"
	"grapevine/node"
)

// sighupHandler handles SIGHUP, which has two meanings: the process's terminal was closed, or the process is to reload
// its settings.
type sighupHandler struct {
	signals      chan os.Signal
	terminalOpen func() bool // reports whether the terminal is open; nil: the process has no terminal, or runs under nohup
}

// catchSIGHUP returns a handler for SIGHUP. From now on the signal does not end the process.
func catchSIGHUP() sighupHandler {
	h := sighupHandler{signals: make(chan os.Signal, 1)}
	underNohup := signal.Ignored(syscall.SIGHUP)
	if !underNohup && hasTerminal() {
		h.terminalOpen = hasTerminal
	}
	signal.Notify(h.signals, syscall.SIGHUP)
	return h
}

// hasTerminal reports whether the process has a controlling terminal that is open.
func hasTerminal() bool {
	f, err := os.OpenFile("/dev/tty", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		return false
	}
	f.Close()
	return true
}

// terminalDelay is how long a terminal may remain open after its SIGHUP, since a shell sends the signal before it
// exits. It is a guess: a shell takes milliseconds to exit.
const terminalDelay = time.Second

// handle calls reload at each SIGHUP until ctx is done. If the signal means that the terminal was closed, it calls closed
// instead, and returns.
func (h sighupHandler) handle(ctx context.Context, closed, reload func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.signals:
		}
		if h.terminalOpen != nil {
			if apicall.Sleep(ctx, terminalDelay) != nil {
				return
			}
			if !h.terminalOpen() {
				closed()
				return
			}
		}
		reload()
	}
}

// startedNode is a running node with its settings, some of which can be reloaded.
type startedNode struct {
	systemd   *systemd.Notifier
	settings  *settings      // the settings in force
	flags     *pflag.FlagSet // the command's flags, which override config.toml
	cfg       node.Config
	level     *slog.LevelVar             // log level
	setHosts  func(names []string) error // sets the host names of the API
	setKeep   func(ledger.Keep)          // sets how much of the chain the node keeps
	setTags   func(set map[string]string, remove ...string) error
	setGossip func(dissemination.Gossip) error
}

// reloadable returns the keys of the settings that can change while the node runs, each with a function that applies the
// new value.
func (r *startedNode) reloadable() map[string]func(loaded *settings) error {
	return map[string]func(*settings) error{
		"mode":       r.reloadGossip,
		"fanout":     r.reloadGossip,
		"pull_every": r.reloadGossip,
		"log_gossip": r.reloadGossip,
		"log_level": func(loaded *settings) error {
			level, err := parseLevel(loaded.LogLevel)
			if err != nil {
				return err
			}
			r.level.Set(level)
			r.settings.LogLevel = loaded.LogLevel
			return r.reloadGossip(loaded) // the level debug implies log_gossip
		},
		"keep": func(loaded *settings) error {
			r.setKeep(loaded.Keep)
			r.settings.Keep = loaded.Keep
			return nil
		},
		"tags": func(loaded *settings) error { // other tags keep the values that peer tag has given them
			set, remove := tagChanges(r.settings.tags(), loaded.tags())
			err := r.setTags(set, remove...)
			if err == nil {
				r.settings.Tags = loaded.Tags
			}
			return err
		},
		"api_hosts": func(loaded *settings) error {
			err := r.setHosts(loaded.APIHosts)
			if err == nil {
				r.settings.APIHosts = loaded.APIHosts
			}
			return err
		},
	}
}

// reloadGossip applies all settings of push and pull at once, so that no block meets a mixture of old and new ones.
func (r *startedNode) reloadGossip(loaded *settings) error {
	if err := r.setGossip(loaded.gossip()); err != nil {
		return err
	}

	r.settings.Fresh.Mode = loaded.Fresh.Mode
	r.settings.Fresh.Fanout = loaded.Fresh.Fanout
	r.settings.Fresh.PullEvery = loaded.Fresh.PullEvery
	r.settings.LogGossip = loaded.LogGossip
	return nil
}

// reload reads the settings again, applies the reloadable ones, and logs the names of those that need a restart.
// If the node would not start with the new settings, it applies none.
func (r *startedNode) reload() {
	log := auditlog.Logger(r.cfg.Logger, auditlog.Change)
	path := filepath.Join(r.cfg.Dir, configFile)
	loaded, err := r.settings.reloaded(r.flags, path)
	if err == nil {
		cfg := loaded.nodeConfig()
		cfg.Key, cfg.Genesis, cfg.Dir = r.cfg.Key, r.cfg.Genesis, r.cfg.Dir
		err = loaded.review(cfg, r.settings, log)
	}
	if err != nil {
		log.Warn("settings not reloaded, the earlier ones remain in force", "err", err)
		return
	}
	reloadable := r.reloadable()
	var changed, restart []string
	for _, key := range r.settings.diff(loaded) {
		apply, ok := reloadable[key]
		if !ok {
			restart = append(restart, key)
		} else if err := apply(loaded); err != nil {
			log.Warn("settings not reloaded, the earlier ones remain in force", "key", key, "err", err)
		} else {
			changed = append(changed, key)
		}
	}
	log.Info("settings reloaded", "file", path, "changed", changed)
	if len(restart) > 0 {
		log.Warn("changed settings take effect after a restart", "settings", restart)
	}
}

// reloaded returns the settings that a node would have if it were started now with the same flags.
func (s *settings) reloaded(flags *pflag.FlagSet, path string) (*settings, error) {
	loaded, sameFlags := defaultSettings(), pflag.NewFlagSet("", pflag.ContinueOnError)
	loaded.addFlags(sameFlags)
	for _, row := range s.changed(flags) {
		if err := sameFlags.Set(row.flag(), row.value.String()); err != nil {
			return nil, err
		}
	}
	return loaded, loaded.load(sameFlags, path)
}

// diff returns the keys of the settings that have a different value in other.
func (s *settings) diff(other *settings) (keys []string) {
	rows := other.table()
	for i, row := range s.table() {
		if row.value.ToTOML() != rows[i].value.ToTOML() {
			keys = append(keys, row.key)
		}
	}
	return slices.Clip(keys)
}
