package main

import (
	"log/slog"
	"os"

	"grapevine/cmd/internal/cli"
)

// removedSettings are settings of earlier releases that have no effect. A peer that has one of them starts, and logs a warning.
var removedSettings = []removedSetting{
	{setting{key: "preset"}, "a peer speaks one protocol, Grapevine's own"},
}

type removedSetting struct {
	setting
	why string // the reason why the setting has no effect
}

// recordRemoved records the removed settings that are in the file or in the environment. For those given as flags, pflag prints
// a warning.
func (s *settings) recordRemoved(file map[string]any) {
	for _, row := range removedSettings {
		_, inFile := file[row.key]
		if _, inEnvironment := os.LookupEnv(row.env()); inFile || inEnvironment {
			s.Ignored = append(s.Ignored, row)
		}
	}
}

// warnOfRemoved logs the removed settings that were given.
func (s *settings) warnOfRemoved(logger *slog.Logger) {
	for _, row := range s.Ignored {
		logger.Warn("a setting has no meaning any more", "setting", row.key, "why", row.why)
	}
}

// renamedValue also accepts the old name of a word that earlier releases used.
type renamedValue struct {
	cli.Value
	oldWord, newWord string
}

// Words returns the words for shell completion.
func (v renamedValue) Words() []string { return v.Value.(interface{ Words() []string }).Words() }

func (v renamedValue) Set(text string) error {
	if text == v.oldWord {
		text = v.newWord
	}
	return v.Value.Set(text)
}
