package membership

import (
	"maps"
	"slices"
	"time"

	"grapevine/block"
)

// Contact is a peer's key and addresses.
type Contact struct {
	Key   block.PublicKey
	Addrs []string
}

// selectionState is the state of the selection of neighbours.
type selectionState struct {
	wanted     map[block.PublicKey]bool // peers for which a Connect is in effect
	bootstrap  map[block.PublicKey]bool // keys of Config.Bootstrap
	suggested  []suggestion             // peers that Suggest has added and that have not been reached yet
	retried    block.PublicKey          // the dead member that is dialled at present; zero: none
	joined     float64                  // fraction of new members, summed up since rotate last released members for them
	isolatedAt time.Time                // the last time at which this peer had no neighbour

	draining []drainingPeer // replaced neighbours that have not been released yet, oldest first

	neededBlock uint64                   // height of the block that FindBlock looks for; zero: none
	holders     map[block.PublicKey]bool // members that are selected because they have that block
}

// selectNeighbours selects the peers to connect to, and emits a Connect or Release for each change. It selects:
//
//   - in a small network all live members; in a large network a random selection from many address groups,
//     which changes regularly;
//   - all other orderers, even dead ones, if this peer is an orderer: they send each other messages;
//   - bootstrap peers that are not live, since a partitioned peer may need them to rejoin the network;
//   - live bootstrap peers while there are too few other neighbours; with permanent connections, the
//     bootstrap peers would be neighbours of all peers;
//   - some tentative members, to verify them;
//   - from time to time a dead member, since this peer may be the one that was partitioned;
//   - members that have a block which this peer needs, and which its neighbours have deleted.
func (c *Core) selectNeighbours(now time.Time) {
	if len(c.links) == 0 {
		c.selection.isolatedAt = now
	}
	if !now.Before(c.due.reaping) {
		c.due.reaping = now.Add(reapEvery)
		c.expire(now)
		c.reap(now)
	}
	want := make(map[block.PublicKey]Contact, len(c.selection.wanted)) // most addresses are still missing: see withKnownAddrs
	others := c.selectMembers(now, want)
	c.selectBootstrap(want, others)
	c.selectTentative(now, want)
	c.selectSuggested(want)
	c.selectDeadToRetry(now, want)
	c.selectHolders(want)
	for _, k := range without(c.selection.wanted, want) {
		delete(c.selection.wanted, k)
		c.emit(Release{k})
	}
	for _, k := range without(want, c.selection.wanted) {
		c.selection.wanted[k] = true
		c.emit(Connect{c.withKnownAddrs(want[k])})
	}
	c.due.selection = c.due.retry // selectSoon may make the next selection due earlier
	c.releaseDrained(now)
}

// without returns the sorted keys that are in all, but not in except.
func without[A, B any](all map[block.PublicKey]A, except map[block.PublicKey]B) (keys []block.PublicKey) {
	for k := range all {
		if _, excepted := except[k]; !excepted {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, compareKeys)
	return keys
}

// eligible reports whether a member may be selected. A dead member with a connection is eligible, since it may return
// before the connection ends.
func (c *Core) eligible(m *member) bool {
	return m != c.self && m.verified && !c.isEquivocator(m) && (!m.departed() || m.state == Dead && m.linked) && len(m.Addrs) > 0
}

// countReplacements returns the number of members that could replace a selected one: members that are eligible, not
// connected, and not known to be unreachable.
func (c *Core) countReplacements() (count int) {
	for _, m := range c.view.order {
		if c.eligible(m) && !m.selected && !m.linked && !m.unreachable() {
			count++
		}
	}
	return count
}

// isFellow reports whether this peer and another one are both orderers. A fellow is never evicted, and always dialled: the chain depends
// on the connections between orderers, and must not depend on what other members report.
func (c *Core) isFellow(k block.PublicKey) bool {
	return k != c.cfg.Self && slices.Contains(c.cfg.Orderers, k) && slices.Contains(c.cfg.Orderers, c.cfg.Self)
}

// selectFellows selects the other orderers in any state, and returns them.
func (c *Core) selectFellows(want map[block.PublicKey]Contact) map[block.PublicKey]bool {
	fellows := make(map[block.PublicKey]bool)
	for _, k := range c.cfg.Orderers {
		if m := c.view.get(k); m != nil && c.isFellow(k) && !c.isEquivocator(m) && len(m.Addrs) > 0 {
			fellows[k], want[k] = true, Contact{Key: k}
		}
	}
	return fellows
}

// selectMembers selects live members. It returns the number of connected and selected members that are not bootstrap
// peers.
func (c *Core) selectMembers(now time.Time, want map[block.PublicKey]Contact) int {
	var candidates, selected []*member
	neighbours, others, joined := 0, 0, 0
	replacements, fellows := c.countReplacements(), c.selectFellows(want)
	for _, m := range c.view.order {
		eligible := c.eligible(m)
		m.selected = m.selected && eligible
		if m.selected && m.unreachable() && !m.linked && replacements > 0 {
			m.selected = false
			replacements--
		}
		if eligible && fellows[m.Owner] {
			m.selected = true
		} else if m.selected {
			selected = append(selected, m) // and may be released
		}
		isNeighbour := m.linked && m != c.self && !c.isDraining(m.Owner) || m.selected
		if isNeighbour && m.state != Suspect && m.state != Dead { // suspects are replaced at once
			neighbours++
			if !c.selection.bootstrap[m.Owner] {
				others++
			}
		}
		if eligible {
			candidates = append(candidates, m)
		}
		if eligible && !m.wasEligible {
			joined++
		}
		m.wasEligible = eligible
	}
	if c.sinceStart(now) < rotateEvery { // after the start all members are new
		joined = 0
	}
	isFullMesh := len(candidates)+1 <= c.cfg.FullMeshMax
	if isFullMesh {
		selected, c.selection.joined = candidates, 0
	} else {
		rest, atLeast := c.rotate(now, selected, float64(joined)/float64(len(candidates)))
		released := len(selected) - len(rest)
		n := c.cfg.Active - (neighbours - released)
		// However many peers have dialled this peer, it selects at least half of Active neighbours itself.
		minimum := max(atLeast, c.cfg.Active/2-len(rest))
		if minimum > 0 {
			n = max(n, minimum)
		}
		selected = append(rest, c.drawMembers(candidates, n)...)
	}
	for _, m := range selected {
		isBootstrap := c.selection.bootstrap[m.Owner]
		m.selected = m.selected || !isFullMesh || !isBootstrap // otherwise all members would keep the bootstrap peers when a full mesh grows
		want[m.Owner] = Contact{Key: m.Owner}
	}
	return others
}

// rotate releases some selected members. It returns the remaining ones, and the minimum number of members to select in
// their place. Each minute it releases one member. When members join or return, it also releases selected members: if a
// tenth of all members is new, it releases a tenth of the selected ones. So new members are as likely to be selected as the
// others. Otherwise only a few connections would join the two halves of a healed partition.
func (c *Core) rotate(now time.Time, selected []*member, joined float64) (rest []*member, atLeast int) {
	c.selection.joined = min(1, c.selection.joined+joined)
	surplus := max(0, len(selected)-c.cfg.Active/2) // greater than 0 if the network was a full mesh until now
	toRelease := int(c.selection.joined * float64(len(selected)+surplus))
	if toRelease > 0 {
		atLeast, c.selection.joined = min(toRelease, int(c.selection.joined*float64(c.cfg.Active))), 0
	}
	if !now.Before(c.due.rotation) {
		c.due.rotation = now.Add(rotateEvery)
		toRelease++
	}
	for ; toRelease > 0 && len(selected) > 0; toRelease-- {
		i := c.indexToReplace(selected)
		if i < 0 {
			break
		}
		selected[i].selected = false
		delete(c.selection.wanted, selected[i].Owner)
		c.drain(now, selected[i])
		selected = slices.Delete(selected, i, i+1)
	}
	return selected, atLeast
}

// drawMembers selects n members at random. For each place it draws an address group, and then a member of that group.
// Unreachable and suspect members are selected only if there are not enough other members.
//
// Some candidates have a temporary connection, for example for their verification. They are drawn like the other candidates,
// and are disconnected if they are not drawn. Since selectMembers has counted them as neighbours, n increases by one for each
// of them.
func (c *Core) drawMembers(candidates []*member, n int) []*member {
	preferred, lastResort := make(map[uint32][]*member), make(map[uint32][]*member) // by address group
	for _, m := range candidates {
		isTemporary := m.linked && c.selection.wanted[m.Owner] && !c.selection.bootstrap[m.Owner]
		switch {
		case m.selected || m.linked && !isTemporary: // the member is a neighbour already
		case !isTemporary && (m.unreachable() || m.state == Suspect):
			lastResort[m.addrGroup] = append(lastResort[m.addrGroup], m)
		default:
			preferred[m.addrGroup] = append(preferred[m.addrGroup], m)
			if isTemporary {
				n++
			}
		}
	}
	drawn := c.drawByGroup(preferred, n)
	return append(drawn, c.drawByGroup(lastResort, n-len(drawn))...)
}

// drawByGroup draws up to n members from address groups.
func (c *Core) drawByGroup(groups map[uint32][]*member, n int) []*member {
	hashes := slices.Sorted(maps.Keys(groups))
	var out []*member
	for len(out) < n && len(hashes) > 0 {
		g := c.rng.IntN(len(hashes))
		list := groups[hashes[g]]
		i := c.rng.IntN(len(list))
		out = append(out, list[i])
		groups[hashes[g]] = slices.Delete(list, i, i+1)
		if len(groups[hashes[g]]) == 0 {
			hashes = slices.Delete(hashes, g, g+1)
		}
	}
	return out
}

// maxSuggested is the maximum number of suggested peers (a guess). A single reachable peer suffices.
const maxSuggested = 16

// suggestion is a peer that Suggest has added.
type suggestion struct {
	Contact
	failedDials int // number of failed dials since the latest call of Suggest for the peer
}

// Suggest suggests a peer that may exist, for example one that was discovered on the local network. The core dials the
// peer until the peer answers, but only maxFailedDials times while there are neighbours. If there are maxSuggested
// suggestions, the new one replaces an unreachable one, or is ignored.
func (c *Core) Suggest(now time.Time, peer Contact) {
	if m := c.view.get(peer.Key); m != nil && m.reached || c.selection.bootstrap[peer.Key] {
		return
	}
	peer.Addrs = peer.Addrs[:min(len(peer.Addrs), MaxAddrs)]
	i := slices.IndexFunc(c.selection.suggested, func(s suggestion) bool { return s.Key == peer.Key })
	if i < 0 && len(c.selection.suggested) >= maxSuggested {
		i = slices.IndexFunc(c.selection.suggested, func(s suggestion) bool { return s.failedDials >= maxFailedDials || !c.mayDial(s.Key) })
		if i < 0 {
			return
		}
	}
	if i < 0 {
		c.selection.suggested = append(c.selection.suggested, suggestion{Contact: peer})
	} else {
		c.selection.suggested[i] = suggestion{Contact: peer}
	}
	if c.selection.wanted[peer.Key] {
		c.emit(Connect{c.withKnownAddrs(peer)})
	}
	c.selectSoon(now)
}

// selectSuggested selects the suggested peers, after removing those that were reached or are unreachable.
func (c *Core) selectSuggested(want map[block.PublicKey]Contact) {
	c.selection.suggested = slices.DeleteFunc(c.selection.suggested, func(s suggestion) bool {
		m := c.view.get(s.Key)
		wasReached := m != nil && m.reached
		isUnreachable := s.failedDials >= maxFailedDials && len(c.links) > 0
		return wasReached || isUnreachable
	})
	for _, s := range c.selection.suggested {
		if c.mayDial(s.Key) {
			want[s.Key] = s.Contact
		}
	}
}

// selectBootstrap selects the bootstrap peers that are not live, or all bootstrap peers if there are too few other
// neighbours.
func (c *Core) selectBootstrap(want map[block.PublicKey]Contact, others int) {
	for _, b := range c.cfg.Bootstrap {
		m := c.view.get(b.Key)
		live := m != nil && m.verified && !m.departed()
		if b.Key != c.cfg.Self && c.mayDial(b.Key) && (!live || others < c.cfg.Active/2) {
			want[b.Key] = Contact{Key: b.Key}
		}
	}
}

// hasToBeDialled reports whether a member is tentative and can only be verified by a connection. In a permissioned network
// a heartbeat verifies the member too. So the core first waits for a heartbeat. Fellows are dialled anyway.
func (c *Core) hasToBeDialled(now time.Time, m *member) bool {
	if m == nil || m.verified || m.departed() || m.linked || len(m.Addrs) == 0 || c.isFellow(m.Owner) {
		return false
	}
	const awaitBeatFor = 3 * relayBeatsFor
	return !c.cfg.Permissioned || c.sinceStart(now)-m.stateSince >= awaitBeatFor
}

// selectTentative selects some tentative members, to verify them by a connection.
func (c *Core) selectTentative(now time.Time, want map[block.PublicKey]Contact) {
	for k := range c.selection.wanted { // the members that are being dialled already
		if c.hasToBeDialled(now, c.view.get(k)) {
			want[k] = Contact{Key: k}
		}
	}
	dialled := make(map[uint32]int) // number of dialled members, by reporter
	count := 0
	for k := range want {
		if m := c.view.get(k); c.hasToBeDialled(now, m) {
			dialled[m.reporter]++
			count++
		}
	}
	if count >= tentativeDials {
		return
	}
	waiting := make(map[uint32][]*member) // members that are not dialled yet, by reporter
	for _, m := range c.view.order {
		if !c.hasToBeDialled(now, m) {
			continue
		}
		if _, selected := want[m.Owner]; !selected {
			waiting[m.reporter] = append(waiting[m.reporter], m)
		}
	}
	// The next member is one of the reporter with the fewest dialled members. So the unreachable members of a reporter delay
	// only other members of that reporter.
	for ; count < tentativeDials && len(waiting) > 0; count++ {
		reporters := slices.Sorted(maps.Keys(waiting))
		c.rng.Shuffle(len(reporters), func(i, k int) { reporters[i], reporters[k] = reporters[k], reporters[i] })
		reporter := slices.MinFunc(reporters, func(a, b uint32) int { return dialled[a] - dialled[b] })
		dialled[reporter]++
		members := waiting[reporter]
		i := c.rng.IntN(len(members))
		want[members[i].Owner] = Contact{Key: members[i].Owner}
		waiting[reporter] = slices.Delete(members, i, i+1)
		if len(waiting[reporter]) == 0 {
			delete(waiting, reporter)
		}
	}
}

// retriers is the average number of members that dial the same dead member at a time. With 8, the probability that no
// member dials the dead member is 1 in 3,000.
const retriers = 8

// selectDeadToRetry selects at most one dead member, which is dialled during the next retryEvery. Only some peers dial the
// same dead member: if the member has returned, it could not accept the connections of all peers. If the member answers, the
// connection lasts until the next retry. In that time the two sides of a healed partition can exchange their views.
func (c *Core) selectDeadToRetry(now time.Time, want map[block.PublicKey]Contact) {
	if !now.Before(c.due.retry) {
		c.due.retry = now.Add(retryEvery)
		var dead []*member
		for _, m := range c.view.order {
			if m.state == Dead && !m.linked && len(m.Addrs) > 0 {
				dead = append(dead, m)
			}
		}
		c.selection.retried = block.PublicKey{}
		// Each live member dials one of the dead members with this probability.
		probability := float64(retriers*len(dead)) / float64(c.view.live)
		if c.rng.Float64() < probability {
			c.selection.retried = dead[c.rng.IntN(len(dead))].Owner
		}
	}
	if m := c.view.get(c.selection.retried); m != nil && m.state != Left {
		want[c.selection.retried] = Contact{Key: c.selection.retried}
	}
}

// contactOf returns a member's key and all of its known addresses.
func (c *Core) contactOf(m *member) Contact { return c.withKnownAddrs(Contact{Key: m.Owner}) }

// withKnownAddrs adds the peer's addresses from its record, Config.Bootstrap and Suggest.
func (c *Core) withKnownAddrs(peer Contact) Contact {
	if m := c.view.get(peer.Key); m != nil {
		peer = withAddrs(peer, m.Addrs)
	}
	for _, b := range c.cfg.Bootstrap {
		if b.Key == peer.Key {
			peer = withAddrs(peer, b.Addrs)
		}
	}
	for _, s := range c.selection.suggested {
		if s.Key == peer.Key {
			peer = withAddrs(peer, s.Addrs)
		}
	}
	return peer
}

// withAddrs returns a contact with additional addresses.
func withAddrs(c Contact, more []string) Contact {
	c.Addrs = slices.Clone(c.Addrs)
	for _, a := range more {
		if !slices.Contains(c.Addrs, a) {
			c.Addrs = append(c.Addrs, a)
		}
	}
	return c
}
