package membership

import (
	"cmp"
	"slices"
	"time"

	"grapevine/block"
)

// isAcceptable reports whether a record may add its owner to the view. If the owner was evicted, its tombstone refuses old
// records, unless the owner itself sends them.
func (c *Core) isAcceptable(now time.Time, from block.PublicKey, r *Record) bool {
	t, exists := c.remembered.tombstones[r.Owner]
	if !exists || from == r.Owner || r.Incarnation > t.incarnation || !now.Before(t.until) {
		return true
	}
	t.record = r.facts().hash
	c.remembered.tombstones[r.Owner] = t
	return false
}

// addMember adds the owner of a record to the view, or returns nil if there is no room.
func (c *Core) addMember(now time.Time, from block.PublicKey, r *Record) *member {
	_, linked := c.net.links[r.Owner]
	reporter := c.reporterOf(from)
	isNeeded := linked || c.cfg.isFellow(r.Owner)
	isTentative := !isNeeded && !c.cfg.Permissioned
	hasTentativeRoom := !isTentative || c.makeTentativeRoom(reporter)
	if !hasTentativeRoom || !c.makeRoom(isNeeded) {
		c.stats.TableFull++
		return nil
	}
	m := &member{state: Alive, stateSince: c.view.sinceStart(now), reporter: reporter}
	c.view.put(m, r)
	delete(c.remembered.tombstones, r.Owner)
	if reached, found := c.remembered.reached[r.Owner]; linked {
		c.onConnected(now, m)
	} else if found {
		delete(c.remembered.reached, r.Owner)
		c.markReached(now, m, reached.group)
	}
	return m
}

// makeTentativeRoom reports whether a reporter may have another tentative member. If necessary, it evicts a tentative
// member of another reporter.
//
// A reporter may have at most as many tentative members as there are free places for tentative members. So one reporter
// takes up at most half of all places, and a second reporter half of the rest (Choudhury and Hahne, Dynamic queue length
// thresholds for shared-memory packet switches, 1998). After ten reporters hardly any place would be free. So a new
// member of a reporter with few members replaces a member of the reporter with the most members.
func (c *Core) makeTentativeRoom(reporter uint32) bool {
	reported, free := c.view.tentativeBy[reporter], maxTentative-c.view.tentative
	return reported < free || c.evictTentative(reported+1)
}

// makeRoom reports whether the table has room for another member. If necessary, it evicts a member. A live member is
// evicted only to make room for a connected peer, or at an orderer for another orderer.
func (c *Core) makeRoom(isNeeded bool) bool {
	return len(c.view.order) < c.cfg.MaxMembers || c.evictDeparted() || (isNeeded && c.evictFromLargestGroup())
}

// evictTentative removes a tentative member of the reporter with the most tentative members, if that reporter has more
// than threshold tentative members.
func (c *Core) evictTentative(threshold int) bool {
	most := 0
	for _, n := range c.view.tentativeBy {
		most = max(most, n)
	}
	if most <= threshold { // the common case must not traverse the view
		return false
	}
	i := slices.IndexFunc(c.view.order, func(m *member) bool {
		return !m.verified && !c.selection.wanted[m.Owner] && c.view.tentativeBy[m.reporter] == most && !c.cfg.isFellow(m.Owner)
	})
	if i < 0 {
		return false
	}
	c.removeMember(c.view.order[i])
	return true
}

// evictFromLargestGroup makes room for a needed member. It removes a member without a connection from the address group
// with the most such members. So an attacker cannot fill the table from a few addresses.
func (c *Core) evictFromLargestGroup() bool {
	sizes := make(map[uint32]int) // number of members without a connection, by address group
	var fromLargest *member
	for _, m := range c.view.order {
		if m.linked {
			continue
		}
		sizes[m.addrGroup]++
		if (fromLargest == nil || sizes[m.addrGroup] > sizes[fromLargest.addrGroup]) && !c.cfg.isFellow(m.Owner) {
			fromLargest = m
		}
	}
	if fromLargest == nil {
		return false
	}
	c.removeMember(fromLargest)
	return true
}

// evictDeparted removes the member that departed first, if any member is dead or left.
func (c *Core) evictDeparted() bool {
	if c.view.departed == 0 { // the common case must not traverse the view
		return false
	}
	departed := c.view.filter(func(m *member) bool { return m.departed() && !m.linked && !c.cfg.isFellow(m.Owner) })
	if len(departed) == 0 {
		return false
	}
	c.removeMember(slices.MinFunc(departed, func(a, b *member) int { return cmp.Compare(a.stateSince, b.stateSince) }))
	return true
}

// evict removes a member from the view and adds a tombstone. For a while the tombstone refuses old records of the member,
// which other peers may still send. A fellow stays.
func (c *Core) evict(now time.Time, m *member) {
	if c.cfg.isFellow(m.Owner) {
		return
	}
	c.removeMember(m)
	if len(c.remembered.tombstones) >= maxTombstones {
		c.expire(now)
	}
	if len(c.remembered.tombstones) < maxTombstones {
		c.remembered.tombstones[m.Owner] = tombstone{m.Incarnation, m.facts().hash, now.Add(tombstoneFor), !m.verified}
	}
}

// removeMember removes a member from the table.
func (c *Core) removeMember(m *member) {
	c.view.remove(m.Owner)
	if len(m.tagList()) > 0 {
		c.net.emit(TagsChanged{Key: m.Owner})
	}
}
