package local

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/actionlog"
	"grapevine/internal/text/amount"
	"grapevine/internal/text/errkind"
)

// changeableSettings are the settings that Up changes in an existing network, each with the format of its value in config.toml.
var changeableSettings = map[string]string{
	"mode": "%q", "fanout": "%s", "pull_every": "%q", "catchup": "%s", "log_level": "%q", "log_gossip": "%s",
}

// withoutChangeable returns the configuration without changeableSettings.
func (cfg Config) withoutChangeable() Config {
	cfg.Settings = maps.Collect(maps.All(cfg.Settings)) // a copy that is never nil
	for key := range changeableSettings {
		delete(cfg.Settings, key)
	}
	return cfg
}

// inBinaryUnits returns settings with sizes such as 2GB in the units in which releases before 0.8.0 have hashed them.
func inBinaryUnits(settings map[string]string) map[string]string {
	settings = maps.Clone(settings)
	for key, text := range settings {
		size, err := amount.Sizes.Parse(text)
		isDecimal := err == nil && size > 0 && !strings.HasSuffix(text, "iB")
		switch {
		case isDecimal && size%(1<<20) == 0:
			settings[key] = fmt.Sprintf("%dMiB", size>>20)
		case isDecimal && size%(1<<10) == 0:
			settings[key] = fmt.Sprintf("%dKiB", size>>10)
		}
	}
	return settings
}

// ChangeSettings writes settings into the config.toml of some peers of the network in dir, and records that as an action. They have the
// form of Config.Settings, and must be among those that can change. A running peer applies them at Peer.Reload.
func ChangeSettings(dir string, peers []int, settings map[string]string) error {
	if fixed := (Config{Settings: settings}).withoutChangeable().Settings; len(fixed) > 0 {
		return errkind.Usagef("%s cannot change in an existing testnet", strings.Join(asFlags(fixed), " "))
	}

	anyPeer := func(*Network, Peer) error { return nil }
	return changePeers(dir, peers, anyPeer, func(n *Network) error {
		if err := n.recordSettings(peers, settings); err != nil {
			return err
		}
		return n.changeSettings(peers, settings)
	})
}

// recordSettings records those of the settings that are changeableSettings as an action, if there are any.
func (n *Network) recordSettings(peers []int, settings map[string]string) error {
	var texts []string
	for _, key := range slices.Sorted(maps.Keys(changeableSettings)) {
		value, isGiven := settings[key]
		if key == "fanout" && value == "0" {
			value = "automatic"
		}
		if isGiven {
			texts = append(texts, key+" "+value)
		}
	}

	if len(texts) == 0 {
		return nil
	}
	return actionlog.Record(n.dir, actionlog.Action{Kind: actionlog.Set, Peers: peers, Detail: strings.Join(texts, ", ")})
}

// Reload makes a running peer read its config.toml again. It must have answered a request since its start: earlier, the signal
// may end the process.
func (p Peer) Reload() error { return p.Process.signal(syscall.SIGHUP) }

// changeSettings writes those of the settings that are changeableSettings into the config.toml of some peers.
func (n *Network) changeSettings(peers []int, settings map[string]string) error {
	for key, format := range changeableSettings {
		value, isGiven := settings[key]
		if !isGiven {
			continue
		}
		for _, i := range peers {
			p := n.Peers[i]
			if err := setKey(filepath.Join(p.Home, homefile.Config), key, fmt.Sprintf(format, value)); err != nil {
				return fmt.Errorf("%s: setting %s: %w", p.Name(), key, err)
			}
		}
	}
	return nil
}

// setKey replaces or appends the line of a key in a config.toml. It keeps the other lines, which the user may have edited.
func setKey(path, key, value string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	line := key + " = " + value
	existing := regexp.MustCompile(`(?m)^[ \t]*["']?` + key + `["']?[ \t]*=.*$`)
	if existing.Match(text) {
		text = existing.ReplaceAllLiteral(text, []byte(line))
	} else {
		text = fmt.Appendf(text, "\n%s\n", line)
	}
	return durable.Replace(path, text, info.Mode().Perm())
}
