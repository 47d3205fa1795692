package access

import (
	"maps"
	"net/netip"
	"sync"
	"time"
)

const (
	// GuessBurst is how many invalid credentials an address may send at once, and GuessInterval the time after which it may send one more.
	// They suffice for people who paste the wrong token.
	GuessBurst    = 10
	GuessInterval = time.Second
	// maxGuessers bounds the memory. Further addresses are over the limit at once.
	maxGuessers = 4096
)

// Guesses limits the rate of invalid credentials from each address. The zero value is ready, and safe for concurrent use.
type Guesses struct {
	mu      sync.Mutex
	repaid  map[netip.Addr]time.Time // when an address has its whole burst again
	cleaned time.Time
}

// Allow counts invalid credentials, and reports whether their address is within the limit.
func (g *Guesses) Allow(now time.Time, from netip.Addr) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.cleaned) >= GuessInterval {
		maps.DeleteFunc(g.repaid, func(_ netip.Addr, at time.Time) bool { return !at.After(now) })
		g.cleaned = now
	}
	at, known := g.repaid[from]
	if at.Before(now) {
		at = now
	}
	if at = at.Add(GuessInterval); at.Sub(now) > GuessBurst*GuessInterval || !known && len(g.repaid) >= maxGuessers {
		return false
	}
	if g.repaid == nil {
		g.repaid = map[netip.Addr]time.Time{}
	}
	g.repaid[from] = at
	return true
}
