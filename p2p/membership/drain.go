package membership

import (
	"slices"
	"time"

	"grapevine/block"
)

// drainFor is how long the connection to a replaced neighbour remains, so that blocks and transactions find other ways first (a
// guess: twice the time in which the trees settle). The neighbour cannot prolong it.
const drainFor = 5 * time.Second

// Drain announces that a Release follows in some seconds, unless the peer is selected again. See Config.Drain.
type Drain struct{ Key block.PublicKey }

func (Drain) effect() {}

// drainingPeer is a replaced neighbour that is still connected.
type drainingPeer struct {
	key   block.PublicKey
	until time.Time
}

// drain begins to release a member that is no longer selected.
func (sel *selector) drain(now time.Time, m *member) {
	if !sel.cfg.Drain || !m.linked {
		sel.net.emit(Release{m.Owner})
		return
	}
	sel.draining = append(sel.draining, drainingPeer{m.Owner, now.Add(drainFor)})
	sel.net.emit(Drain{m.Owner})
}

func (sel *selector) isDraining(k block.PublicKey) bool {
	return slices.ContainsFunc(sel.draining, func(d drainingPeer) bool { return d.key == k })
}

// releaseDrained releases the draining peers whose time is over or whose connection has ended, and schedules a selection for the others.
func (sel *selector) releaseDrained(now time.Time) {
	sel.draining = slices.DeleteFunc(sel.draining, func(d drainingPeer) bool {
		switch {
		case sel.wanted[d.key]:
		case sel.net.links[d.key] == nil || !now.Before(d.until):
			sel.net.emit(Release{d.key})
		default:
			sel.due = earliest(sel.due, d.until)
			return false
		}
		return true
	})
}
