package membership

import (
	"errors"
	"math"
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

// tagState is the state from which the core makes its own tag set.
type tagState struct {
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
func (c *Core) SetTags(now time.Time, tags map[string]string) error {
	if c.cfg.SignTags == nil {
		return errors.New("membership: tags need Config.SignTags")
	}
	list := sortedTags(tags)
	if err := checkTags(list); err != nil {
		return err
	}
	if c.left || slices.Equal(list, c.tags.own) {
		return nil
	}
	c.tags.own, c.tags.dirty = list, !slices.Equal(list, c.self.tagList())
	c.emit(TagsChanged{c.cfg.Self, list})
	c.updateOwnTags(now)
	return nil
}

// EnableTags reports that a neighbour understands the message Tags. It follows PeerUp. No other neighbour is sent that message.
func (c *Core) EnableTags(now time.Time, k block.PublicKey) {
	x := c.links[k]
	if x == nil || c.left {
		return
	}
	x.knowsTags = true
	if s := c.self.tagSet(); s != nil {
		c.sendTags(now, k, &Tags{Sets: []*TagSet{s}})
	}
}

// tagInterval returns the minimum time between a set and its next version.
func (c *Core) tagInterval(s *TagSet) time.Duration {
	return max(minTagUpdate, time.Duration(c.view.live*s.size())*time.Second/tagBytesPerSec)
}

// updateOwnTags writes a new version of the own tag set if one is needed and allowed, and sends it to all neighbours.
func (c *Core) updateOwnTags(now time.Time) {
	if !c.tags.dirty || now.Before(c.tags.due) {
		return
	}
	s := &TagSet{Owner: c.cfg.Self, Incarnation: c.self.Incarnation, Version: 1, Tags: c.tags.own}
	if old := c.self.tagSet(); old != nil {
		s.Version = old.Version + 1
	}
	s.Signature = c.cfg.SignTags(s.Content())
	c.view.putTags(c.self, s)
	c.tags.dirty, c.tags.due = false, now.Add(c.tagInterval(s))
	for _, k := range c.linkedKeys {
		c.sendTags(now, k, &Tags{Sets: []*TagSet{s}})
	}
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
func (c *Core) acceptsTagsOf(now time.Time, m *member) bool {
	return c.view.gossipsRecordOf(m) && (m.tags == nil || m.tags.readyAt <= c.sinceStart(now))
}

// mergeTags stores a set if it supersedes the owner's current one, and reports whether it did. The set of a new incarnation
// is accepted even before the record, so that the member's tags do not vanish for a moment when it restarts.
func (c *Core) mergeTags(now time.Time, s *TagSet) bool {
	m := c.view.get(s.Owner)
	if m == nil || s.Incarnation < m.Incarnation {
		return false
	}
	old := m.tagSet()
	if m == c.self {
		isForeign := old == nil || s.compareVersions(old) >= 0 && s.id() != old.id() // this start has not written the set
		if isForeign && s.Incarnation < math.MaxUint64 {
			c.raiseIncarnation(now, s.Incarnation+1)
		}
		return false
	}
	if !c.acceptsTagsOf(now, m) || old != nil && !s.supersedes(old) {
		return false
	}
	if !slices.Equal(s.Tags, m.tagList()) {
		c.emit(TagsChanged{s.Owner, s.Tags})
	}
	c.view.putTags(m, s)
	cost := c.tagInterval(s) / 2
	m.tags.readyAt = max(m.tags.readyAt, c.sinceStart(now)-(tagBurst-1)*cost) + cost
	c.stats.TagSetsNew++
	return true
}

// dropOutdatedTags removes a member's tag set if it is from an earlier incarnation than the member's record.
func (c *Core) dropOutdatedTags(m *member) {
	s := m.tagSet()
	if s == nil || s.Incarnation >= m.Incarnation {
		return
	}
	c.view.putTags(m, nil)
	if m != c.self && len(s.Tags) > 0 {
		c.emit(TagsChanged{Key: m.Owner})
	}
}

// removeMember removes a member from the table.
func (c *Core) removeMember(m *member) {
	c.view.remove(m.Owner)
	if len(m.tagList()) > 0 {
		c.emit(TagsChanged{Key: m.Owner})
	}
}
