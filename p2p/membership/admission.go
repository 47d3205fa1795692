package membership

import (
	"slices"
	"time"

	"grapevine/block"
)

// mayDial reports whether a peer that is no live member may be dialled.
func (c *Config) mayDial(k block.PublicKey) bool { return c.MayDial == nil || c.MayDial(k) }

// AdmissionChanged removes the members that are no longer admitted. In contrast to dead members, they are neither reported
// nor dialled again. AdmissionChanged must also be called when the results of Config.MayDial change.
func (c *Core) AdmissionChanged(now time.Time, admits func(block.PublicKey) bool) {
	for _, m := range slices.Clone(c.view.order) {
		if m == c.view.self || admits(m.Owner) {
			continue
		}
		c.removeMember(m)
		c.aggregate.revertFlow(now, m.Owner)
		c.detector.newSuspects = slices.DeleteFunc(c.detector.newSuspects, func(s *member) bool { return s == m })
		c.detector.replies = slices.DeleteFunc(c.detector.replies, func(r reply) bool { return r.owner == m.Owner })
	}
	c.selection.selectSoon(now)
}
