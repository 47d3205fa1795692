package local

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/amount"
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
