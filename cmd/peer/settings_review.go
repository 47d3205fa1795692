package main

import (
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"grapevine/internal/api/access"
	"grapevine/internal/home/identity"
	"grapevine/node"
)

// review checks the settings for a start or a reload. It warns of doubtful ones, and returns an error if a node would not start with them.
// InForce are the settings of the running node, or nil at a start.
//
// A reload reads only the files whose settings have changed. So a file that is being replaced does not stop another change.
func (s *settings) review(cfg node.Config, inForce *settings, log *slog.Logger) error {
	s.warnOfRepeatedTags(log)
	s.warnOfRemoved(log)
	s.warnOfAmbiguous(log)

	isStart := inForce == nil
	var changed []string
	if !isStart {
		s.warnOfOverridden(inForce, log)
		changed = inForce.diff(s)
	}
	isNew := func(keys ...string) bool {
		return isStart || slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(changed, key) })
	}

	if err := checkSettings(cfg.Dir, cfg); err != nil {
		return err
	}
	if isNew("key_agent") {
		if err := s.checkKeyFile(cfg, isStart); err != nil {
			return err
		}
	}
	if cfg.API != "" && isNew("api", "api_tls_cert", "api_tls_key") {
		_, _, err := access.Preview(access.Settings(cfg.APIAccess), cfg.Dir)
		return err
	}
	return nil
}

// checkKeyFile returns an error if the setting key_agent contradicts the key file, which may have been replaced since the start.
func (s *settings) checkKeyFile(cfg node.Config, isStart bool) (err error) {
	key, path := cfg.Key, filepath.Join(cfg.Dir, keyFile)
	if !isStart {
		if key, err = identity.Load(path); err != nil {
			return err
		}
	}
	_, err = s.agentOf(cfg.Dir, key, path)
	return err
}

// override describes a setting that a flag or a variable gives.
type override struct {
	by     string // the flag or the variable
	inFile string // the value that it would have otherwise, in TOML
}

// noteOverride records that a flag or a variable gives the setting of a row. The file's value may be invalid, since nothing uses it.
func (s *settings) noteOverride(row setting, by string, file map[string]any) {
	defaults := defaultSettings().table()
	unused := defaults[slices.IndexFunc(defaults, func(d setting) bool { return d.key == row.key })].value

	o := override{by: by, inFile: unused.ToTOML()}
	if value, ok := file[row.key]; ok {
		o.inFile = fmt.Sprint(value)
		if setFromTOML(unused, value) == nil {
			o.inFile = unused.ToTOML()
		}
	}

	if o.inFile == row.value.ToTOML() {
		return // it changes nothing
	}
	if s.Overridden == nil {
		s.Overridden = map[string]override{}
	}
	s.Overridden[row.key] = o
}

// warnOfOverridden logs each key of the file that has changed since the start, and has no effect.
func (s *settings) warnOfOverridden(inForce *settings, log *slog.Logger) {
	for _, key := range slices.Sorted(maps.Keys(s.Overridden)) {
		if o := s.Overridden[key]; o != inForce.Overridden[key] {
			log.Warn("a changed setting is overridden, and has no effect", "setting", key, "by", o.by)
		}
	}
}
