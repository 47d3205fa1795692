package home

import (
	"fmt"

	"grapevine/internal/files/homefile"
)

// hasApplication reports whether the peer has run an application, which may have been given as a flag.
func (b *backup) hasApplication() bool { return homefile.Exists(b.peer.Dir, homefile.Results) }

// stateWarnings returns a warning if the peer has an application, and the backup lacks blocks that a replay would need.
func (m manifest) stateWarnings() []string {
	if !m.Application || m.First <= 1 {
		return nil
	}
	return []string{fmt.Sprintf("the backup cannot rebuild the application's state, since its blocks begin at height %d: "+
		"keep a copy of that state, and do not reset the application after a restore", m.First)}
}
