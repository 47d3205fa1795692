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
func (c *Core) drain(now time.Time, m *member) {
	if !c.cfg.Drain || !m.linked {
		c.emit(Release{m.Owner})
		return
	}
	c.selection.draining = append(c.selection.draining, drainingPeer{m.Owner, now.Add(drainFor)})
	c.emit(Drain{m.Owner})
}

func (c *Core) isDraining(k block.PublicKey) bool {
	return slices.ContainsFunc(c.selection.draining, func(d drainingPeer) bool { return d.key == k })
}

// releaseDrained releases the draining peers whose time is over or whose connection has ended, and schedules a selection for the others.
func (c *Core) releaseDrained(now time.Time) {
	c.selection.draining = slices.DeleteFunc(c.selection.draining, func(d drainingPeer) bool {
		switch {
		case c.selection.wanted[d.key]:
		case c.links[d.key] == nil || !now.Before(d.until):
			c.emit(Release{d.key})
		default:
			if d.until.Before(c.due.selection) {
				c.due.selection = d.until
			}
			return false
		}
		return true
	})
}
