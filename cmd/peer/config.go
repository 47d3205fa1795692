package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/text/suggest"
	"grapevine/internal/text/textfile"
)

// readConfig returns the keys and values of a config.toml. An unknown key is an error, since a misspelt
// setting would silently have no effect.
func readConfig(path string, table []setting) (map[string]any, error) {
	if path == "" {
		return nil, nil
	}
	keys := map[string]any{}
	raw, err := textfile.Read(path, textfile.MaxSmall)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.NotFound(fmt.Errorf("%s does not exist: restore the file, or create an empty file, with which all settings have their defaults", path))
	}
	if err != nil {
		return nil, fmt.Errorf("reading config: %w", err)
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		return nil, cli.Usagef("%s: %w", path, err)
	}
	if _, err := toml.Decode(string(text), &keys); err != nil {
		if syntaxError, ok := errors.AsType[toml.ParseError](err); ok {
			return nil, cli.Usagef("%s: %s: correct or remove the line", path, syntaxError.Error())
		}
		return nil, fmt.Errorf("reading config %s: %w", path, err)
	}
	known := make([]string, len(table))
	for i, row := range table {
		known[i] = row.key
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		removed := slices.ContainsFunc(removedSettings, func(s removedSetting) bool { return s.key == key })
		if !slices.Contains(known, key) && !removed {
			return nil, cli.Usagef("%s: unknown key %q: %s (for a setting of a later release, upgrade this program)", path, key, suggest.DidYouMean(key, known))
		}
	}
	return keys, nil
}

// loadFile reads a config.toml into s, without flags and environment variables. It returns the settings that the file has.
func (s *settings) loadFile(path string) (stored []setting, err error) {
	file, err := readConfig(path, s.table())
	if err != nil {
		return nil, err
	}
	for _, row := range s.table() {
		value, ok := file[row.key]
		if !ok {
			continue
		}
		if err := setFromTOML(row.value, value); err != nil {
			return nil, cli.Usagef("%s: key %q is %v: %w", path, row.key, value, err)
		}
		stored = append(stored, row)
	}
	return stored, nil
}

// writeConfig returns a config.toml that explains every setting. The given settings are keys, and the other
// settings are comments with their defaults. If a setting is given twice, the first counts.
func writeConfig(table []setting, given []setting) []byte {
	var b strings.Builder
	b.WriteString(`# The settings of this peer. Command line flags override GRAPEVINE_… environment
# variables, those override this file, and this file overrides the defaults, which
# are the lines that begin with "#". An unknown key is an error.
`)
	for _, row := range table {
		text, commentSign := row.value.ToTOML(), "#"
		if i := slices.IndexFunc(given, func(g setting) bool { return g.key == row.key }); i >= 0 {
			text, commentSign = given[i].value.ToTOML(), ""
		}
		fmt.Fprintf(&b, "\n# %s\n# (--%s, %s)\n%s%s = %s\n", row.help, row.flag(), row.env(), commentSign, row.key, text)
	}
	return []byte(b.String())
}
