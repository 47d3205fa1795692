package membership

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
)

const (
	minTagUpdate = time.Second // minimum time between two versions of the own tag set
	// tagBytesPerSec is the maximum rate of new tag sets in the whole network. Each peer receives each set about once. On
	// average a peer takes part in two exchanges a second, which have room for twice this rate.
	tagBytesPerSec = 50_000
	// tagBurst is the number of versions of a member's tag set that a peer accepts at once. Afterwards it accepts twice the
	// rate at which an honest owner writes, since the owner may count fewer members.
	tagBurst = 4
)

// TagsChanged reports the current tags of a member, this peer included, sorted by key. The list is empty if the member has no
// tags any more, or was removed from the table. The receiver must not modify the list.
type TagsChanged struct {
	Key  block.PublicKey
	Tags []Tag
}

func (TagsChanged) effect() {}

// tagExchange publishes this peer's tag set, and reconciles the sets of all members with the neighbours.
type tagExchange struct {
	view             *view
	net              *network
	rng              *rand.Rand
	sign             func(content []byte) block.Signature
	raiseIncarnation func(now time.Time, incarnation uint64) // called for an own set that this start has not written

	own      []Tag     // content of the next version
	dirty    bool      // a new version is needed
	due      time.Time // when the next version may be written
	spreadAt time.Time // when a new set last caused an exchange
}

// heldTags is what a peer stores of a member that has published tags.
type heldTags struct {
	set     *TagSet       // nil: the member has published none in its current incarnation
	readyAt time.Duration // when the next version is accepted: see tagBurst
}

// tagSet returns the member's tag set, or nil.
func (m *member) tagSet() *TagSet {
	if m.tags == nil {
		return nil
	}
	return m.tags.set
}

// tagList returns the member's tags.
func (m *member) tagList() []Tag {
	if s := m.tagSet(); s != nil {
		return s.Tags
	}
	return nil
}

// SetTags replaces the tags of this peer. If the previous version is recent, the new version is written with some delay,
// and only with the latest tags.
func (c *Core) SetTags(now time.Time, tags map[string]string) error { return c.tags.set(now, tags) }

func (t *tagExchange) set(now time.Time, tags map[string]string) error {
	if t.sign == nil {
		return errors.New("membership: tags need Config.SignTags")
	}
	list := sortedTags(tags)
	if err := checkTags(list); err != nil {
		return err
	}
	if t.view.self.Left || slices.Equal(list, t.own) {
		return nil
	}
	t.own, t.dirty = list, !slices.Equal(list, t.view.self.tagList())
	t.net.emit(TagsChanged{t.view.self.Owner, list})
	t.updateOwn(now)
	return nil
}

// EnableTags reports that a neighbour understands the message Tags. It follows PeerUp. No other neighbour is sent that message.
func (c *Core) EnableTags(now time.Time, k block.PublicKey) {
	x := c.net.links[k]
	if x == nil || c.left {
		return
	}
	x.knowsTags = true
	if s := c.view.self.tagSet(); s != nil {
		c.tags.sendTags(now, k, &Tags{Sets: []*TagSet{s}})
	}
}

// tagInterval returns the minimum time between a set and its next version.
func (t *tagExchange) tagInterval(s *TagSet) time.Duration {
	return max(minTagUpdate, time.Duration(t.view.live*s.size())*time.Second/tagBytesPerSec)
}

// updateOwn writes a new version of the own tag set if one is needed and allowed, and sends it to all neighbours.
func (t *tagExchange) updateOwn(now time.Time) {
	if !t.dirty || now.Before(t.due) {
		return
	}
	s := &TagSet{Owner: t.view.self.Owner, Incarnation: t.view.self.Incarnation, Version: 1, Tags: t.own}
	if old := t.view.self.tagSet(); old != nil {
		s.Version = old.Version + 1
	}
	s.Signature = t.sign(s.Content())
	t.view.putTags(t.view.self, s)
	t.dirty, t.due = false, now.Add(t.tagInterval(s))
	for _, k := range t.net.linkedKeys {
		t.sendTags(now, k, &Tags{Sets: []*TagSet{s}})
	}
}

// republish writes the own tag set again, after the incarnation has changed.
func (t *tagExchange) republish(now time.Time) {
	t.dropOutdated(t.view.self)
	t.dirty = len(t.own) > 0
	t.updateOwn(now)
}

// putTags replaces a member's tag set. Nil removes the set.
func (v *view) putTags(m *member, s *TagSet) {
	v.change(m, func() {
		if m.tags == nil {
			m.tags = &heldTags{readyAt: math.MinInt64}
		}
		m.tags.set = s
	})
}

// acceptsTagsOf reports whether a new tag set of a member would be accepted now.
func (t *tagExchange) acceptsTagsOf(now time.Time, m *member) bool {
	return t.view.gossipsRecordOf(m) && (m.tags == nil || m.tags.readyAt <= t.view.sinceStart(now))
}

// merge stores a set if it supersedes the owner's current one, and reports whether it did. The set of a new incarnation
// is accepted even before the record, so that the member's tags do not vanish for a moment when it restarts.
func (t *tagExchange) merge(now time.Time, s *TagSet) bool {
	m := t.view.get(s.Owner)
	if m == nil || s.Incarnation < m.Incarnation {
		return false
	}
	old := m.tagSet()
	if m == t.view.self {
		isForeign := old == nil || (s.compareVersions(old) >= 0 && s.id() != old.id()) // this start has not written the set
		if isForeign && s.Incarnation < math.MaxUint64 {
			t.raiseIncarnation(now, s.Incarnation+1)
		}
		return false
	}
	if !t.acceptsTagsOf(now, m) || (old != nil && !s.supersedes(old)) {
		return false
	}
	if !slices.Equal(s.Tags, m.tagList()) {
		t.net.emit(TagsChanged{s.Owner, s.Tags})
	}
	t.view.putTags(m, s)
	cost := t.tagInterval(s) / 2
	m.tags.readyAt = max(m.tags.readyAt, t.view.sinceStart(now)-(tagBurst-1)*cost) + cost
	return true
}

// mergeEarly merges the set that a new member has sent before its record. An exchange would bring it only seconds later,
// since a peer without any sets begins none.
func (t *tagExchange) mergeEarly(now time.Time, owner block.PublicKey) {
	if x := t.net.links[owner]; x != nil && x.earlySet != nil {
		t.merge(now, x.earlySet)
		x.earlySet = nil
	}
}

// dropOutdated removes a member's tag set if it is from an earlier incarnation than the member's record.
func (t *tagExchange) dropOutdated(m *member) {
	s := m.tagSet()
	if s == nil || s.Incarnation >= m.Incarnation {
		return
	}
	t.view.putTags(m, nil)
	if m != t.view.self && len(s.Tags) > 0 {
		t.net.emit(TagsChanged{Key: m.Owner})
	}
}
