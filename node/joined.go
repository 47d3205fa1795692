package node

import (
	"log/slog"
	"time"

	"grapevine/p2p"
)

// joinedAt returns the time of a start if no node has run in the directory before, and otherwise zero.
func joinedAt(dir string, started time.Time) time.Time {
	if dir == "" {
		return started
	}
	incarnation, err := p2p.SavedIncarnation(dir)
	if incarnation > 0 || err != nil { // the host reports the error when it starts
		return time.Time{}
	}
	return started
}

// joinedAttr returns the attribute that marks the first start in the log. Handlers omit the empty one of later starts.
func joinedAttr(at time.Time) slog.Attr {
	if at.IsZero() {
		return slog.Attr{}
	}
	return slog.Time("joined", at)
}
