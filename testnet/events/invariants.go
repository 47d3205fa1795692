package events

import (
	"cmp"
	"fmt"

	"grapevine/internal/hooks/invariants"
)

// checkInterval is the number of events for each one after which its peer is checked. A check takes as long as many events. But a fault
// that lasts for a single event usually recurs, and the number is prime, so that it does not keep missing the same peer.
const checkInterval = 13

// checker checks the invariants of the peers' cores.
type checker struct {
	interval int // see checkInterval; zero: nothing is checked
	events   int
	err      error // the first broken invariant
}

// newChecker returns a checker that does nothing, unless a test has enabled the checks.
func newChecker() checker {
	if !invariants.Enabled {
		return checker{}
	}
	return checker{interval: checkInterval}
}

// afterEvent is called when a peer has carried out all effects of an event.
func (c *checker) afterEvent(w *world, p *peer) {
	if c.interval == 0 {
		return
	}

	c.events++
	if c.events%c.interval == 0 {
		c.checkPeer(w, p)
	}
}

// afterRun checks all running peers, and returns the first broken invariant of the run.
func (c *checker) afterRun(w *world) error {
	for _, p := range w.peers {
		if c.interval > 0 && p.alive {
			c.checkPeer(w, p)
		}
	}
	return c.err
}

func (c *checker) checkPeer(w *world, p *peer) {
	g, isGrapevine := p.driver.(*grapevine)
	if !isGrapevine || c.err != nil {
		return
	}

	err := invariants.Protocol(g.core)
	if g.txs != nil {
		err = cmp.Or(err, g.txs.router.CheckInvariants(), p.pool.waiting.CheckInvariants())
	}
	if err != nil {
		c.err = fmt.Errorf("peer %d at %v: %w", p.number, w.elapsed(), err)
	}
}
