package membership

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"grapevine/block"
)

// The rate limit of Tags to one neighbour. A message costs one unit, and one more for each tagUnitBytes. A peer with a single
// neighbour sends it at most six messages a second, and a neighbour accepts eight.
const (
	maxTagUnits    = 16
	tagUnitsPerSec = 6
	tagUnitBytes   = 16 << 10
)

// fruitlessWantsPerSec is the maximum rate of requests to one neighbour that bring no new set, after a burst of
// MaxTagsWanted. The rate is limited because each answer has a signature to verify, and an entry is only a claim.
const fruitlessWantsPerSec = 64

// maxOffered is the maximum number of entries in an offer.
const maxOffered = 2 * MaxTagsWanted

// tagLink is the state of the exchange of tags with one neighbour. The counters decay with time.
type tagLink struct {
	knowsTags      bool    // see EnableTags
	tagUnits       float64 // counter of the cost of the messages sent to the neighbour
	fruitlessWants float64 // counter of the sets requested from the neighbour, less the new ones received from it
	earlySet       *TagSet // the neighbour's own set, if it has arrived before the neighbour's record
}

// sendTags sends a message, unless the neighbour does not understand it or the rate limit is reached.
func (t *tagExchange) sendTags(now time.Time, to block.PublicKey, m *Tags) {
	x := t.net.links[to]
	if x.decay(now); x.knowsTags && x.tagUnits < maxTagUnits {
		x.tagUnits += 1 + float64(m.size())/tagUnitBytes
		x.fruitlessWants += float64(len(m.Want))
		t.net.send(to, m)
	}
}

// begin sends the checksum of all tag sets to a random neighbour. A peer that knows of no tags sends nothing.
func (t *tagExchange) begin(now time.Time) {
	if t.view.tagSets == 0 {
		return
	}
	if able := t.tagNeighbours(); len(able) > 0 {
		salt := Salt(t.rng.Uint64())
		t.sendTags(now, able[t.rng.IntN(len(able))], &Tags{Salt: salt, Sums: t.tagSums(salt, 1)})
	}
}

// gossipedTags returns a member's tag set if it is gossiped, and otherwise nil.
func (v *view) gossipedTags(m *member) *TagSet {
	if m.tags == nil || !v.gossipsRecordOf(m) {
		return nil
	}
	return m.tags.set
}

// tagSums returns the checksums of the tag sets in count ranges.
func (t *tagExchange) tagSums(salt Salt, count int) []uint32 {
	sums := make([]uint32, count)
	for _, m := range t.view.order {
		if s := t.view.gossipedTags(m); s != nil {
			sums[rangeOf(salt.name(block.ID(s.Owner)), count)] += uint32(salt.hash(s.id()))
		}
	}
	return sums
}

// tagEntry returns the entry of a set. The fingerprint has one byte for the incarnation and one for the whole set.
func (s Salt) tagEntry(name uint32, set *TagSet) DigestEntry {
	var incarnation block.ID
	binary.BigEndian.PutUint64(incarnation[:], set.Incarnation)
	return DigestEntry{name, set.Version, s.fingerprint(incarnation)<<8 | s.fingerprint(set.id())&0xff}
}

// maySupersede reports whether the set of an entry may supersede the set of another entry with the same salt.
func (k DigestEntry) maySupersede(o DigestEntry) bool {
	return k != o && (k.Version >= o.Version || k.Fingerprint>>8 != o.Fingerprint>>8)
}

// receive merges the sets of a message, and continues the exchange. It returns the number of new sets.
// Each answer belongs to a later step than the message, so every exchange ends.
func (t *tagExchange) receive(now time.Time, from block.PublicKey, x *neighbour, m *Tags) (stored uint64) {
	x.decay(now)
	var news *TagSet
	hadNone := t.view.tagSets == 0
	for _, s := range m.Sets {
		if s.Owner == from && t.view.get(from) == nil {
			x.earlySet = s
		}
		if t.merge(now, s) {
			news, stored, x.fruitlessWants = s, stored+1, max(0, x.fruitlessWants-1)
		}
	}
	switch {
	case !x.knowsTags || x.tagUnits >= maxTagUnits: // an answer would not be sent
	case len(m.Sums) > 0:
		t.answerTagSums(now, from, m)
	case len(m.Entries)+len(m.Ranges)+len(m.Want) > 0:
		t.answerTagLists(now, from, x, m)
	}
	isFullMesh := len(t.net.links) >= t.view.live-1 // then the owner has sent its set to all members
	if news == nil || isFullMesh || now.Sub(t.spreadAt) < roundEvery {
		return stored
	}
	t.spreadAt = now
	if hadNone {
		t.offerFirstSet(now, news)
	} else {
		t.begin(now)
	}
	return stored
}

// firstSetFanout is the number of neighbours to which a peer offers the first set that it receives. Peers without any set begin
// no exchanges, so that the last of n members would otherwise wait ln n rounds. With this fanout, one member in e¹² gets no offer.
const firstSetFanout = 12

// offerFirstSet offers a set to some random neighbours.
func (t *tagExchange) offerFirstSet(now time.Time, s *TagSet) {
	salt := Salt(t.rng.Uint64())
	offer := &Tags{Salt: salt, Entries: []DigestEntry{salt.tagEntry(salt.name(block.ID(s.Owner)), s)}}
	for _, k := range sample(t.rng, t.tagNeighbours(), firstSetFanout) {
		t.sendTags(now, k, offer)
	}
}

// tagNeighbours returns the neighbours that understand the message Tags.
func (t *tagExchange) tagNeighbours() []block.PublicKey {
	return slices.DeleteFunc(t.net.linkedPeers(), func(k block.PublicKey) bool { return !t.net.links[k].knowsTags })
}

// answerTagSums answers checksums that differ with a digest. If there are many sets, it answers a single checksum with
// checksums of ranges.
func (t *tagExchange) answerTagSums(now time.Time, from block.PublicKey, m *Tags) {
	sums := t.tagSums(m.Salt, len(m.Sums))
	switch {
	case slices.Equal(sums, m.Sums):
	case len(sums) > 1:
		t.sendTags(now, from, t.tagDigest(m.Salt, differingRanges(sums, m.Sums)))
	case t.view.tagSets > maxUnsplitDigest:
		t.sendTags(now, from, &Tags{Salt: m.Salt, Sums: t.tagSums(m.Salt, rangeCount(t.view.tagSets))})
	default:
		t.sendTags(now, from, t.tagDigest(m.Salt, rangeSet{0xff}))
	}
}

// tagDigest returns the entries of all sets in some ranges. If they do not fit, it covers only the first of the ranges.
func (t *tagExchange) tagDigest(salt Salt, ranges rangeSet) *Tags {
	d := Digest{Ranges: ranges}
	for _, m := range t.view.order {
		if s := t.view.gossipedTags(m); s != nil {
			if name := salt.name(block.ID(s.Owner)); ranges.has(name) {
				d.Entries = append(d.Entries, salt.tagEntry(name, s))
			}
		}
	}
	d.Entries = sortedEntries(d.Entries)
	d.truncate()
	return &Tags{Salt: salt, Entries: d.Entries, Ranges: d.Ranges}
}

// sortedEntries sorts entries by name, and keeps one of each name.
func sortedEntries(list []DigestEntry) []DigestEntry {
	slices.SortStableFunc(list, func(a, b DigestEntry) int { return cmp.Compare(a.Owner, b.Owner) })
	return slices.CompactFunc(list, func(a, b DigestEntry) bool { return a.Owner == b.Owner })
}

// answerTagLists answers a digest, an offer or a request. A relay sends a set only on request, and a peer requests only sets
// that it would accept. So a member that writes too many versions causes no more traffic than the receivers allow.
func (t *tagExchange) answerTagLists(now time.Time, from block.PublicKey, x *neighbour, in *Tags) {
	out, listed := &Tags{Salt: in.Salt}, Digest{Entries: in.Entries}
	for _, m := range t.view.order {
		name, s := in.Salt.owner(m), t.view.gossipedTags(m)
		i, isListed := listed.find(name)
		isCovered := len(in.Ranges) > 0 && in.Ranges.has(name)
		var ours DigestEntry
		if s != nil && (isListed || isCovered) {
			ours = in.Salt.tagEntry(name, s)
		}
		if isListed && (s == nil || in.Entries[i].maySupersede(ours)) && t.acceptsTagsOf(now, m) {
			out.Want = append(out.Want, name)
		}
		if s != nil && isCovered && (!isListed || ours.maySupersede(in.Entries[i])) {
			out.Entries = append(out.Entries, ours)
		}
		if _, isWanted := slices.BinarySearch(in.Want, name); s != nil && isWanted {
			out.Sets = append(out.Sets, s)
		}
	}
	out.Want = sample(t.rng, out.Want, max(0, MaxTagsWanted-int(x.fruitlessWants)))
	slices.Sort(out.Want)
	out.Want = slices.Compact(out.Want)
	out.Entries = sortedEntries(sample(t.rng, out.Entries, maxOffered))
	out.Sets = sample(t.rng, out.Sets, MaxTagsWanted)
	room := maxRecords
	out.Sets = slices.DeleteFunc(out.Sets, func(s *TagSet) bool { room -= s.packedSize(); return room < 0 })
	if len(out.Want)+len(out.Entries)+len(out.Sets) > 0 {
		t.sendTags(now, from, out)
	}
}
