package txroute

import "time"

const (
	// leastNeighbours is the least number for slices. With two, a single relay would only take over the origin's second copy.
	leastNeighbours = 3
	// measureFor is the least time over which the uplink is measured: several round trips.
	measureFor = 300 * time.Millisecond
)

// slicesPay reports whether slices can do better than direct copies. With leastNeighbours they save little, and on an
// uplink below directRate they take so long that they would look lost, and be sent twice.
func (c *Core) slicesPay() bool {
	count := c.slices.Neighbours()
	return count > leastNeighbours || count == leastNeighbours && c.uplink.isWide
}

// uplink measures how fast direct copies leave this peer.
type uplink struct {
	isWide bool // it has carried more than directRate
	since  time.Time
	bytes  int // those that were queued then, and all later ones
}

// measureUplink is called before direct copies of a total size are queued.
func (c *Core) measureUplink(now time.Time, bytes int) {
	u := &c.uplink
	if u.isWide || c.cfg.Queued == nil {
		return
	}

	if elapsed := now.Sub(u.since); elapsed >= measureFor {
		queued := 0
		for _, n := range c.table.neighbours {
			queued += c.cfg.Queued(n.id)
		}
		isWide := float64(u.bytes-queued) > directRate*elapsed.Seconds()
		*u = uplink{isWide: isWide, since: now, bytes: queued}
	}
	u.bytes += bytes
}
