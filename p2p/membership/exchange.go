package membership

import (
	"bytes"
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
)

func compareKeys(a, b block.PublicKey) int { return bytes.Compare(a[:], b[:]) }

// PeerUp reports a connection with a peer, in either direction. addr is the peer's remote address.
func (c *Core) PeerUp(now time.Time, k block.PublicKey, addr string) {
	if c.left || k == c.cfg.Self {
		return
	}
	c.net.addLink(k, &neighbour{ballot: c.voters.ballotFor(k, addr), addr: addr, addrGroup: groupHash(Group(addr))})
	delete(c.remembered.tombstones, k)
	if m := c.view.get(k); m != nil {
		c.onConnected(now, m)
	}
	if compareKeys(c.cfg.Self, k) < 0 { // the peer with the lower key begins the exchange
		c.sendCheck(now, k)
	}
	c.sendReplies(now)
	c.selection.selectSoon(now)
}

// PeerDown reports that the last connection to a peer has ended.
func (c *Core) PeerDown(now time.Time, k block.PublicKey) {
	if x := c.net.links[k]; x != nil && c.view.get(k) == nil {
		c.rememberReached(now, k, x.addrGroup)
	}
	c.net.removeLink(k)
	if m := c.view.get(k); m != nil {
		m.linked = false
	}
	if !c.left {
		c.selection.selectSoon(now)
	}
}

// beginRound begins an exchange with a random neighbour. It also sends the list of suspects, since the neighbour may
// have connected after the suspects were announced.
func (c *Core) beginRound(now time.Time) {
	c.aggregate.exchangeFlows(now)
	if len(c.net.linkedKeys) == 0 {
		return
	}
	k := c.net.linkedKeys[c.rng.IntN(len(c.net.linkedKeys))]
	c.sendCheck(now, k)
	if c.view.suspects > 0 {
		c.net.sendSilent(now, k, c.view.filter(func(m *member) bool { return m.state == Suspect }), true)
	}
}

// sendCheck begins an exchange with a neighbour.
func (c *Core) sendCheck(now time.Time, k block.PublicKey) {
	c.stats.Rounds++
	c.net.links[k].expectDigest()
	c.net.send(k, &Check{Sum: c.view.sum, Count: c.view.gossiped, Beats: c.beatsFor(now, k)})
}

// expectDigest notes that the neighbour may answer with a digest. At most two digests are expected, since both peers may
// begin an exchange at the same time.
func (x *neighbour) expectDigest() { x.digestsExpected = min(x.digestsExpected+1, 2) }

// takeExpectedDigest reports whether a digest was expected, and reduces the number of expected digests by one.
func (x *neighbour) takeExpectedDigest() bool {
	if x.digestsExpected == 0 {
		return false
	}
	x.digestsExpected--
	return true
}

// Receive handles a message from a neighbour. The caller has verified the signatures of the message's records.
func (c *Core) Receive(now time.Time, from block.PublicKey, m Message) {
	x := c.net.links[from]
	if x == nil || c.left {
		return // the message was received before PeerUp or after PeerDown
	}
	switch m := m.(type) {
	case *Check:
		c.receiveBeats(now, from, x, m.Beats)
		c.answerCheck(now, from, x, m)
	case *Digest:
		c.receiveBeats(now, from, x, m.Beats)
		if x.takeExpectedDigest() {
			c.answerDigest(now, from, m)
		}
	case *RangeSums:
		c.receiveBeats(now, from, x, m.Beats)
		if x.takeExpectedDigest() {
			c.receiveRangeSums(now, from, x, m)
		}
	case *Delta:
		c.receiveDelta(now, from, m)
	case *Tags:
		c.stats.TagSetsNew += c.tags.receive(now, from, x, m)
	case *Flow:
		c.aggregate.receiveFlow(from, m)
	case *Liveness:
		c.receiveBeatReplies(now, from, x, m.Beats)
		c.receiveLiveness(now, from, m)
	}
	c.sendReplies(now)
}

// maxDigests is the maximum burst of digests to one neighbour, and digestsPerSec the maximum rate. The rate is limited
// because digests are large. A peer with a single neighbour requests one digest a second.
const (
	maxDigests    = 4
	digestsPerSec = 2
)

// answerCheck ends an exchange if the checksums agree, and otherwise continues the exchange with a digest. One in forcedDigest
// exchanges continues although the checksums agree, since an attacker with many keys can produce a collision.
func (c *Core) answerCheck(now time.Time, from block.PublicKey, x *neighbour, m *Check) {
	if m.Reply {
		x.takeExpectedDigest()
		return
	}
	sumsAgree := c.view.sum == m.Sum && c.view.gossiped == m.Count
	if x.digestsSent >= maxDigests || (sumsAgree && c.rng.IntN(forcedDigest) > 0) {
		c.stats.Agreed++
		c.net.send(from, &Check{Sum: m.Sum, Count: m.Count, Beats: c.beatsFor(now, from), Reply: true})
		return
	}
	x.digestsSent++
	if len(c.view.order) > maxUnsplitDigest {
		x.expectDigest()
		c.net.send(from, c.rangeSums(now, from))
		return
	}
	x.digestOffered = true
	c.stats.Digests++
	d := c.digest(Salt(c.rng.Uint64()), nil)
	d.Beats = c.beatsFor(now, from)
	c.net.send(from, d)
}

// missing describes a record that either the neighbour or this peer lacks.
type missing struct {
	record *Record // the record; nil if this peer lacks the record
	owner  uint32  // the name of the record's owner; set only if this peer lacks the record
	gap    uint64  // the number of versions by which the side without the record is behind
}

// unknown is the gap of a side that does not know the owner at all. It is greater than any version.
const unknown = math.MaxUint64

// answerDigest sends the records that a digest's sender lacks, and requests those that this peer lacks.
func (c *Core) answerDigest(now time.Time, from block.PublicKey, d *Digest) {
	var send, want []missing
	handled := c.matchTombstones(now, from, d) // reports for each entry of the digest whether it needs no request below
	for _, m := range c.view.order {
		ours, gossiped := d.Salt.entry(m), c.view.gossipsRecordOf(m)
		i, found := d.find(ours.Owner)
		if !found {
			if gossiped && d.Ranges.has(ours.Owner) {
				send = append(send, missing{record: m.Record, gap: unknown})
			}
			continue
		}
		handled[i] = true
		theirs := d.Entries[i]
		if !m.verified && theirs.Version > 0 {
			c.vouch(from, m)
		}
		switch {
		case theirs == ours: // both peers have the same record
		case theirs.Version == 0 && (theirs.Fingerprint == ours.Fingerprint || !gossiped):
			// The neighbour does not gossip the member, and this peer has no other record to send.
		case theirs.Version > ours.Version || !gossiped:
			// If this peer does not gossip the member, the neighbour's record may have a newer incarnation.
			want = append(want, missing{owner: ours.Owner, gap: theirs.Version - ours.Version})
		default:
			send = append(send, missing{record: m.Record, gap: ours.Version - theirs.Version})
		}
	}
	for i, theirs := range d.Entries {
		if !handled[i] && theirs.Version > 0 {
			want = append(want, missing{owner: theirs.Owner, gap: unknown})
		}
	}
	delta := &Delta{Records: takeFitting(c.rng, send)}
	if len(want) > 0 {
		delta.Salt, delta.Want = d.Salt, namesToRequest(c.rng, want)
	}
	if len(delta.Records)+len(delta.Want) > 0 {
		c.stats.Deltas++
		c.net.send(from, delta)
	}
}

// reporterOf returns the hash that identifies a neighbour as the reporter of tentative members. Each bootstrap peer is a
// separate reporter, since the operator trusts it. All other neighbours in one voting group count as one reporter.
func (c *Core) reporterOf(from block.PublicKey) uint32 {
	if c.selection.bootstrap[from] {
		return votingGroup{key: from}.hash()
	}
	return c.net.links[from].votingGroup.hash()
}

// vouch notes that a neighbour has verified a member that is tentative in this view. If the neighbour has reported fewer
// tentative members than the member's current reporter, the neighbour becomes the member's reporter. So the member need not
// wait behind members that the current reporter may have invented.
func (c *Core) vouch(from block.PublicKey, m *member) {
	reporter := c.reporterOf(from)
	if c.view.tentativeBy[reporter]+1 < c.view.tentativeBy[m.reporter] {
		c.view.change(m, func() { m.reporter = reporter })
	}
}

// namesToRequest returns the sorted names of the owners whose records are to be requested. If not all names fit into a
// request, it returns the owners whose records are most versions behind.
func namesToRequest(rng *rand.Rand, want []missing) (names []uint32) {
	const maxNames = (maxWant - saltBytes) / nameSize
	deepestFirst(rng, want)
	for _, w := range want[:min(len(want), maxNames)] {
		names = append(names, w.owner)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// matchTombstones reports for each entry of a digest whether a tombstone refuses the record. Refused records are not
// requested.
func (c *Core) matchTombstones(now time.Time, from block.PublicKey, d *Digest) []bool {
	out := make([]bool, len(d.Entries))
	for k, t := range c.remembered.tombstones { // the result does not depend on the map's order
		i, found := d.find(d.Salt.name(block.ID(k)))
		if found && k != from && now.Before(t.until) && d.Entries[i].Fingerprint == d.Salt.fingerprint(t.record) {
			out[i] = true
		}
	}
	return out
}

// deepestFirst sorts a list in scuttle-depth order: the records that are most versions behind come first, since the last
// records may not fit into the message. Records with equal gaps are shuffled, so that each of them is sent eventually.
func deepestFirst(rng *rand.Rand, list []missing) {
	slices.SortStableFunc(shuffle(rng, list), func(a, b missing) int { return cmp.Compare(b.gap, a.gap) })
}

// takeFitting returns the records that fit into a message, in scuttle-depth order.
func takeFitting(rng *rand.Rand, list []missing) (out []*Record) {
	deepestFirst(rng, list)
	budget := maxRecords
	for _, m := range list {
		if budget -= m.record.packedSize(); budget < 0 {
			break
		}
		out = append(out, m.record)
	}
	return out
}

// receiveDelta merges the received records. It answers with the requested records, and with the current version of each
// received record that was outdated. The answer contains no request, so that the exchange ends.
func (c *Core) receiveDelta(now time.Time, from block.PublicKey, d *Delta) {
	var send []missing
	for i, r := range d.Records {
		c.stats.RecordsIn++
		m := c.view.get(r.Owner)
		isCurrent := m != nil && m != c.view.self && m.Incarnation == r.Incarnation
		if isCurrent && i > 0 && d.Records[i-1].equivocates(r) {
			// The neighbour has exposed an equivocator, and has sent the two records one after the other.
			c.exposeEquivocator(now, m, d.Records[i-1], r)
		}
		if newer := c.mergeRecord(now, from, r); newer != nil && c.view.gossipsRecordOf(newer) {
			send = append(send, missing{record: newer.Record})
		}
	}
	c.events.forward(now, from)
	if x := c.net.links[from]; len(d.Want) > 0 && x.digestOffered {
		x.digestOffered = false
		for _, m := range c.view.order {
			if _, requested := slices.BinarySearch(d.Want, d.Salt.owner(m)); requested && c.view.gossipsRecordOf(m) {
				send = append(send, missing{record: m.Record})
			}
		}
	}
	if len(send) > 0 {
		c.stats.Deltas++
		c.net.send(from, &Delta{Records: takeFitting(c.rng, send)})
	}
	if len(d.Records) > 0 {
		c.selection.selectSoon(now)
	}
}

// mergeRecord adds a record to the view if the record supersedes the owner's current record. If the current record
// supersedes the received one, mergeRecord returns the member with the current record. Otherwise it returns nil.
func (c *Core) mergeRecord(now time.Time, from block.PublicKey, r *Record) (newer *member) {
	if r.Owner == c.cfg.Self {
		return c.supersedeOwn(now, r)
	}
	m := c.view.get(r.Owner)
	if m != nil && m.equivocates(r) {
		c.exposeEquivocator(now, m, m.Record, r)
	}
	addrsChanged, chainChanged := false, false
	switch {
	case m != nil && m.facts().hash == r.facts().hash:
		return nil
	case m != nil && m.supersedes(r):
		if m.hidden && r.Owner == from { // the owner has lost its incarnation; the caller sends no records of hidden members
			c.net.send(from, &Delta{Records: []*Record{m.Record}})
		}
		return m
	case m != nil:
		old := m.Record
		addrsChanged = !slices.Equal(m.Addrs, r.Addrs)
		chainChanged = c.view.put(m, r)
		if chainChanged && m.verified {
			c.updateLastHeard(now, m, c.view.sinceStart(now))
		}
		if r.Incarnation != old.Incarnation {
			c.aggregate.revertFlow(now, r.Owner)
			c.tags.dropOutdated(m)
		}
		c.events.deliver(now, m, old)
	default:
		addrsChanged = true // the peer may be dialled already, for example at the addresses in Config.Bootstrap
		if !c.isAcceptable(now, from, r) {
			return nil
		}
		if m = c.addMember(now, from, r); m == nil {
			return nil
		}
		c.tags.mergeEarly(now, r.Owner)
	}
	c.stats.RecordsNew++
	switch {
	case r.Left:
		c.setState(now, m, Left)
	case chainChanged: // with an unchanged chain, the record may be an old one that was delayed, and is no sign of life
		if m.state != Alive && m.state != probing {
			c.stats.Returns++
		}
		c.setState(now, m, Alive)
	}
	if m.verified && (addrsChanged || chainChanged) {
		m.failedDials = 0
	}
	if addrsChanged {
		c.selection.renewConnect(r.Owner)
	}
	return nil
}

// equivocatorFor is how long an equivocation counts. If this peer receives the two records again later, it announces them
// again. One announcement an hour causes little traffic.
const equivocatorFor = time.Hour

// exposeEquivocator notes that a member has signed two records with the same version. In a permissioned network it sends both
// records to all neighbours. In a permissionless network this would be useless: the member could create a new identity.
func (c *Core) exposeEquivocator(now time.Time, m *member, a, b *Record) {
	isFull := len(c.view.equivocators) >= maxTombstones
	if c.view.isEquivocator(m) || !m.verified || isFull { // invented members are not verified; they could fill the table at no cost
		return
	}
	c.view.equivocators[m.Owner] = now.Add(equivocatorFor)
	c.net.emit(Equivocation{m.Owner})
	if !c.cfg.Permissioned {
		return
	}
	for _, k := range c.net.linkedPeers() {
		c.net.sendUrgent(now, k, &Delta{Records: []*Record{a, b}})
	}
}

// supersedeOwn handles a received record of this peer itself. If the record is newer than the current one, it is from an
// earlier start whose incarnation was lost, or from another node with the same identity. The core then raises its
// incarnation above the record's incarnation.
func (c *Core) supersedeOwn(now time.Time, r *Record) (newer *member) {
	switch {
	case c.view.self.facts().hash == r.facts().hash:
		return nil
	case c.view.self.isLater(r):
		return c.view.self
	case r.Incarnation == math.MaxUint64:
		return nil // no record can supersede this one; only another node with this identity can have written it
	}
	c.raiseIncarnation(now, r.Incarnation+1)
	return c.view.self
}

// raiseIncarnation writes the own record and the own tags again, with a greater incarnation.
func (c *Core) raiseIncarnation(now time.Time, incarnation uint64) {
	c.net.emit(Persist{incarnation})
	c.own.chain = nil
	c.writeOwn(now, incarnation, 1)
	c.tags.republish(now)
}

// shuffle shuffles a list in place, and returns it.
func shuffle[T any](rng *rand.Rand, list []T) []T {
	rng.Shuffle(len(list), func(i, k int) { list[i], list[k] = list[k], list[i] })
	return list
}

// sample shuffles a list, and returns at most n of its elements.
func sample[T any](rng *rand.Rand, list []T, n int) []T {
	return shuffle(rng, list)[:min(len(list), n)]
}
