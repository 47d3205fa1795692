package repair

import (
	"path"
	"strings"

	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
)

// entriesOf returns the entries of a home that belong to a part, or nil if there is no such part.
func entriesOf(part string) (entries []string) {
	part = strings.TrimSuffix(part, "/")
	isOneSnapshot := path.Dir(part) == homefile.Snapshots && part == path.Clean(part) && path.Base(part) != homefile.Unreadable
	switch {
	case part == homefile.Results, part == homefile.Snapshots, isOneSnapshot:
		entries = []string{part}
	case part == "verdict":
		for _, name := range homefile.Verdicts {
			entries = append(entries, path.Join(homefile.Results, name))
		}
	}
	return entries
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
			if err := h.resetEntry(entry); err != nil {
				return err
			}
		}
		return nil
	})
}

// resetEntry sets an entry aside. The record of a failed restore outlasts the snapshots, since only a restore that works ends it.
func (h *home) resetEntry(entry string) error {
	hasFailedRestore := homefile.Exists(h.path(homefile.Snapshots), homefile.Unreadable)
	switch {
	case entry == homefile.Snapshots && hasFailedRestore:
		return h.emptyDir(entry)
	case entry == homefile.Snapshots, entry == homefile.Results:
		return h.setDirAside(entry)
	}
	return h.setAside(entry)
}
