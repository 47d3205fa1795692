package local

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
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

// changeSettings writes those of the settings that are changeableSettings into each peer's config.toml.
func (n *Network) changeSettings(settings map[string]string) error {
	for key, format := range changeableSettings {
		value, isGiven := settings[key]
		if !isGiven {
			continue
		}
		for _, p := range n.Peers {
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
