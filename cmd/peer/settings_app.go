package main

import (
	"time"

	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/app/abci"
)

// abciAddress is a text that is empty, or the address of an ABCI application.
type abciAddress struct{ cli.Value }

func (v abciAddress) Set(text string) error {
	if err := v.Value.Set(text); err != nil || v.String() == "" {
		return err
	}
	_, _, err := abci.ParseAddress(v.String())
	return err
}

const (
	snapshotIntervalKey = "snapshot_interval"
	// newSnapshotInterval is written into the config.toml of a new home. It is no default, so that an upgrade turns nothing on.
	newSnapshotInterval = 6 * time.Hour
)

// snapshotSetting returns the setting snapshot_interval, for writeConfig.
func snapshotSetting(interval time.Duration) setting {
	return setting{key: snapshotIntervalKey, value: cli.Duration(&interval)}
}

// parseAppSnapshot parses the value of --app-snapshot. An empty value means that there is none.
func (s *settings) parseAppSnapshot(text string) (block.ID, error) {
	if text == "" {
		return block.ID{}, nil
	}

	hash, err := block.ParseID(text)
	if err != nil {
		return hash, cli.Usagef("--app-snapshot %q: want the 64 hex digits of a manifest's hash, as peer status shows them", text)
	}
	if s.App == "" {
		return hash, cli.Usagef("--app-snapshot without an application: give its address with --app")
	}
	return hash, nil
}
