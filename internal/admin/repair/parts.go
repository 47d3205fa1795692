package repair

import (
	"path"
	"strings"

	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
)

// parts has the entries of a home that belong to each part.
var parts = map[string][]string{
	"results":   {homefile.Results},
	"snapshots": {homefile.Snapshots, homefile.Restoring},
	"verdict": {
		path.Join(homefile.Results, homefile.Diverged),
		path.Join(homefile.Results, homefile.Contradicted),
		path.Join(homefile.Results, homefile.Refused),
	},
}

// entriesOf returns the entries of a part, or nil if there is no such part.
func entriesOf(part string) []string {
	part = strings.TrimSuffix(part, "/")
	if isOneSnapshot := path.Dir(part) == homefile.Snapshots && part == path.Clean(part); isOneSnapshot {
		return []string{part}
	}
	return parts[part]
}

// IsPart reports whether Reset knows a part.
func IsPart(part string) bool { return entriesOf(part) != nil }

// Reset sets aside parts of what a peer has stored about its application: "results", "verdict", "snapshots" or "snapshots/NAME".
func Reset(dir string, names ...string) ([]Move, error) {
	var entries []string
	for _, name := range names {
		if !IsPart(name) {
			return nil, errkind.Invalidf("a home has no part %q", name)
		}
		entries = append(entries, entriesOf(name)...)
	}

	return whileStopped(dir, func(h *home) error {
		for _, entry := range entries {
			if err := h.setAside(entry); err != nil {
				return err
			}
		}
		return nil
	})
}
