package testkit

import (
	"slices"
	"strings"
	"sync"
)

// Buffer collects a log, or the output of a process. A test can read it while others write. The zero value is empty.
type Buffer struct {
	mu   sync.Mutex
	text strings.Builder // guarded by mu
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns all that has been written.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// HasLine reports whether one line has all the texts.
func (b *Buffer) HasLine(texts ...string) bool {
	for line := range strings.Lines(b.String()) {
		if !slices.ContainsFunc(texts, func(t string) bool { return !strings.Contains(line, t) }) {
			return true
		}
	}
	return false
}
