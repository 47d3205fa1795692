package p2p

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// ReservedTagPrefix begins the keys of the tags that the node sets for its own use: see Host.SetReservedTag.
const ReservedTagPrefix = "grapevine."

// NameTag is the key of the tag that has a member's name: see Host.Name.
const NameTag = "name"

// The limits of a user's tags. The reserved tags have the same limits. Together they fit into a membership.TagSet.
const (
	maxTags     = 16
	maxTagBytes = 512 // keys and values together
)

const maxName = 32

// isName reports whether a text may be displayed beside a peer ID. A name has no capital letters, which almost all peer IDs have
// even if they are shortened, and no spaces or brackets, by which it could pose as another column or as an ID with a name.
func isName(s string) bool {
	isForeign := func(r rune) bool { return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789._-", r) }
	return s != "" && len(s) <= maxName && !strings.ContainsFunc(s, isForeign)
}

// CheckTags returns an error if a user may not set the tags.
func CheckTags(tags map[string]string) error {
	for _, k := range slices.Sorted(maps.Keys(tags)) {
		if err := checkNotReserved(k); err != nil {
			return err
		}
	}
	if name, isSet := tags[NameTag]; isSet && !isName(name) {
		return fmt.Errorf("tag %q has the value %.40q: want 1 to %d lower-case letters, digits, dots, hyphens and underscores, so that it cannot be taken for a peer ID",
			NameTag, name, maxName)
	}
	return checkTagLimits(tags)
}

func checkNotReserved(key string) error {
	if strings.HasPrefix(key, ReservedTagPrefix) {
		return fmt.Errorf("tag %.40q: keys that begin with %q are reserved for the node; choose another key", key, ReservedTagPrefix)
	}
	return nil
}

func checkTagLimits(tags map[string]string) error {
	size := 0
	for _, k := range slices.Sorted(maps.Keys(tags)) {
		if err := (membership.Tag{Key: k, Value: tags[k]}).Check(); err != nil {
			return err
		}
		size += len(k) + len(tags[k])
	}
	if len(tags) > maxTags || size > maxTagBytes {
		return fmt.Errorf("%d tags of %d bytes, keys and values together: want at most %d tags and %d bytes; remove or shorten some", len(tags), size, maxTags, maxTagBytes)
	}
	return nil
}

// tagTable has the tags of this host and of all others, so that they can be set and read without waiting for the loop.
type tagTable struct {
	mu       sync.RWMutex
	user     map[string]string                // guarded by mu
	reserved map[string]string                // guarded by mu
	others   map[wire.PeerID][]membership.Tag // guarded by mu; the values are printable
	changed  atomic.Bool                      // the membership core does not have the latest own tags
}

// own returns a copy of all own tags, or nil. The caller must hold mu.
func (t *tagTable) own() map[string]string {
	if len(t.user)+len(t.reserved) == 0 {
		return nil
	}
	return withTags(t.user, t.reserved, nil)
}

// withTags returns a copy of tags, in which some are removed, and then some are set.
func withTags(tags, set map[string]string, remove []string) map[string]string {
	out := make(map[string]string, len(tags)+len(set))
	maps.Copy(out, tags)
	for _, k := range remove {
		delete(out, k)
	}
	maps.Copy(out, set)
	return out
}

// SetTags removes some of this host's tags, and then sets some. If the result does not pass CheckTags, nothing changes. SetTags
// never blocks, and may be called before Run. The tags are not stored.
func (h *Host) SetTags(set map[string]string, remove ...string) error {
	for _, k := range remove {
		if err := checkNotReserved(k); err != nil {
			return err
		}
	}
	return h.changeTags(&h.tags.user, set, remove, CheckTags)
}

// SetReservedTag sets a tag whose key begins with ReservedTagPrefix. An empty value removes the tag. A value is text of at most
// 255 bytes, and the reserved tags have 512 bytes, whatever the user has set. SetReservedTag never blocks, and may be called
// before Run and at any rate: the latest value is published at most once a second, and less often among hundreds of members.
func (h *Host) SetReservedTag(key, value string) error {
	if !strings.HasPrefix(key, ReservedTagPrefix) {
		return fmt.Errorf("reserved tag %.40q: want a key that begins with %q", key, ReservedTagPrefix)
	}
	if value == "" {
		return h.changeTags(&h.tags.reserved, nil, []string{key}, checkTagLimits)
	}
	return h.changeTags(&h.tags.reserved, map[string]string{key: value}, nil, checkTagLimits)
}

// changeTags changes the user's tags or the reserved ones, and wakes the loop.
func (h *Host) changeTags(tags *map[string]string, set map[string]string, remove []string, check func(map[string]string) error) error {
	h.tags.mu.Lock()
	defer h.tags.mu.Unlock()
	next := withTags(*tags, set, remove)
	if err := check(next); err != nil {
		return err
	}
	*tags = next
	if !h.tags.changed.Swap(true) {
		select {
		case h.events <- call(func(time.Time) {}):
		default: // the loop has other events, and publishes the tags after each
		}
	}
	return nil
}

// publish passes changed own tags to the membership core.
func (t *tagTable) publish(now time.Time, to *membership.Core) error {
	if !t.changed.Swap(false) {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return to.SetTags(now, t.own())
}

// Tags returns the tags of a member, which may be this host, or nil if none are known. A member's tags are its own claim. They
// remain when it is dead or has left, until it restarts or is removed from the table. Tags never blocks.
func (h *Host) Tags(p wire.PeerID) map[string]string {
	h.tags.mu.RLock()
	defer h.tags.mu.RUnlock()
	if list, found := h.tags.others[p]; found || p != h.ID() {
		return tagMap(list)
	}
	return h.tags.own()
}

// Name returns the name that a member claims, or "" if it has none that is safe to display beside its peer ID. Several members
// may claim one name. So a name must never replace the ID. Name never blocks.
func (h *Host) Name(p wire.PeerID) string {
	if name := h.Tags(p)[NameTag]; isName(name) {
		return name
	}
	return ""
}

// printableTags returns tags for display. It shares the list unless a value has to change.
func printableTags(list []membership.Tag) []membership.Tag {
	out := slices.Clone(list)
	for i, t := range list {
		out[i].Value = printable(t.Value)
	}
	if slices.Equal(out, list) {
		return list
	}
	return out
}

// tagMap converts a list of tags. It returns nil if there are none.
func tagMap(list []membership.Tag) map[string]string {
	if len(list) == 0 {
		return nil
	}
	out := make(map[string]string, len(list))
	for _, t := range list {
		out[t.Key] = t.Value
	}
	return out
}

// onTagsChanged carries out the effect TagsChanged.
func (h *Host) onTagsChanged(e membership.TagsChanged) {
	p, tags := PeerIDFromKey(e.Key), printableTags(e.Tags)
	h.tags.mu.Lock()
	if len(tags) == 0 || e.Key == h.cfg.Key.Public() {
		delete(h.tags.others, p)
	} else {
		h.tags.others[p] = tags
	}
	h.tags.mu.Unlock()
	h.cfg.OnTags(p, tagMap(tags))
}

// knowsTags reports whether the message Tags may be sent over a link.
func (l *link) knowsTags() bool {
	return min(l.peerHello().VersionHigh, l.host.versionHigh) >= VersionTags
}

// sendMembership sends a message of the membership core. It allows the neighbour to answer requests for tag sets, up to a limit,
// so that the neighbour cannot save up the allowance.
func (l *link) sendMembership(m membership.Message) {
	if t, ok := m.(*membership.Tags); ok {
		if !l.knowsTags() { // the peer has returned with an older program, and the core does not know it yet
			return
		}
		if l.requestedTags.Load() < 2*membership.MaxTagsWanted {
			l.requestedTags.Add(int64(len(t.Want)))
		}
	}
	l.sendControl(wire.Membership(membership.Encode(m)))
}

// checkTagSets verifies the signatures of the sets that a neighbour has sent, and returns the sets. It omits sets beyond the number
// that this host has requested, except for the neighbour's own set. It returns an error if no honest peer would send the sets.
func (l *link) checkTagSets(list []*membership.TagSet) ([]*membership.TagSet, error) {
	if isOwn := len(list) == 1 && list[0].Owner == l.key(); !isOwn {
		list = list[:min(int64(len(list)), l.requestedTags.Load())]
		l.requestedTags.Add(-int64(len(list)))
	}
	invalid := sig.VerifyAll(block.DomainTags, l.host.cfg.Network.ID, len(list), func(i int) (block.PublicKey, []byte, block.Signature) {
		return list[i].Owner, list[i].Content(), list[i].Signature
	})
	if len(invalid) > 0 {
		return nil, fmt.Errorf("tags of %s: wrong signature", PeerIDFromKey(list[invalid[0]].Owner))
	}
	return list, nil
}
