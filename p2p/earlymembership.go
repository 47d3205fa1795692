package p2p

import (
	"bytes"
	"sync"
)

// maxEarlyMembership is what a peer sends unasked to a new neighbour: the beginning of an exchange, and its own tags.
const maxEarlyMembership = 2

// earlyMembership holds the membership messages that arrive before their link is in use. The peer that chooses the link
// sends them right after Begin. The reader must not wait instead, since the link may still need a ProbeReply.
type earlyMembership struct {
	mu         sync.Mutex
	isReleased bool     // guarded by mu
	held       [][]byte // guarded by mu
}

// receiveMembership handles a membership message, or holds it until releaseMembership.
func (l *link) receiveMembership(raw []byte) {
	l.early.mu.Lock()
	defer l.early.mu.Unlock()

	switch {
	case l.early.isReleased:
		l.host.onMembership(l, raw)
	case len(l.early.held) < maxEarlyMembership:
		l.early.held = append(l.early.held, bytes.Clone(raw))
	}
}

// releaseMembership handles the held messages. The loop must have been told of the neighbour.
func (l *link) releaseMembership() {
	l.early.mu.Lock()
	defer l.early.mu.Unlock()

	for _, raw := range l.early.held {
		l.host.onMembership(l, raw)
	}
	l.early.held = nil
	l.early.isReleased = true
}
