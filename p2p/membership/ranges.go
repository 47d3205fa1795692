package membership

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/p2p/membership/memberpb"
)

// In a large network, new records are spreading at any time. So the checksums of two whole views hardly ever agree, and
// digests of all members would cause most of the traffic. Therefore a Check is answered with checksums of ranges of the view,
// and the digest covers only the ranges that differ. A range is an interval of names, and a checksum is a sum of keyed
// hashes. The key changes with each message. So nobody can make a record that permanently hides a difference in another
// record.
const (
	// maxUnsplitDigest is the maximum number of members for a digest of the whole view. In a smaller network, range checksums
	// would cause more traffic than they save.
	maxUnsplitDigest = 256
	// membersPerRange is the maximum average number of members in a range. A checksum takes half as many bytes as a digest
	// entry.
	membersPerRange = 4
	sumSize         = 4    // size of a checksum in bytes
	maxRanges       = 4096 // enough for 16,384 members
)

// RangeSums answers a Check with checksums of ranges of the sender's view.
type RangeSums struct {
	Salt  Salt
	Sums  []uint32 // one for each range; their number is a power of two
	Beats Beats
}

// rangeSet is a bit set of ranges. The name space is divided into equal ranges, one for each bit. Their number is a power of
// two, and at least 8. A nil set contains all names.
type rangeSet []byte

// has reports whether a name is in one of the ranges.
func (s rangeSet) has(name uint32) bool {
	if len(s) == 0 {
		return true
	}
	i := rangeOf(name, 8*len(s))
	return s[i/8]>>(i%8)&1 > 0
}

// rangeOf returns the index of the range that contains a name, if the name space is divided into count ranges.
func rangeOf(name uint32, count int) int {
	return int(uint64(name) * uint64(count) >> (8 * nameSize)) // name / 2^(8·nameSize) · count, rounded down
}

// rangeCount returns the number of ranges for n entries, which is a power of two.
func rangeCount(n int) int { return min(maxRanges, 1<<bits.Len(uint(n/membersPerRange))) }

// differingRanges returns the ranges whose checksums differ.
func differingRanges(ours, theirs []uint32) rangeSet {
	differ := make(rangeSet, len(ours)/8)
	for i := range ours {
		if ours[i] != theirs[i] {
			differ[i/8] |= 1 << (i % 8)
		}
	}
	return differ
}

func isPowerOfTwo(n int) bool { return bits.OnesCount(uint(n)) == 1 }

// rangeSums returns the message with the checksums of all ranges of the view.
func (c *Core) rangeSums(now time.Time, to block.PublicKey) *RangeSums {
	r := &RangeSums{Salt: Salt(c.rng.Uint64()), Beats: c.beatsFor(now, to)}
	r.Sums = c.view.sumsOf(r.Salt, rangeCount(len(c.view.order)))
	return r
}

// sumsOf returns the checksums of count ranges of the view.
func (v *view) sumsOf(salt Salt, count int) []uint32 {
	sums := make([]uint32, count)
	for _, m := range v.order {
		if v.gossipsRecordOf(m) {
			sums[rangeOf(salt.owner(m), count)] += uint32(salt.hash(m.facts().hash))
		}
	}
	return sums
}

// receiveRangeSums answers with a digest of the ranges whose checksums differ from the neighbour's.
func (c *Core) receiveRangeSums(now time.Time, from block.PublicKey, x *neighbour, r *RangeSums) {
	differ := differingRanges(c.view.sumsOf(r.Salt, len(r.Sums)), r.Sums)
	if !slices.ContainsFunc(differ, func(b byte) bool { return b > 0 }) {
		c.stats.Agreed++
		return
	}
	x.digestOffered = true
	c.stats.Digests++
	c.net.send(from, c.digest(r.Salt, differ))
}

// digest returns a digest of the members in some ranges. If the digest would be too large, it covers only the first of the
// ranges.
func (c *Core) digest(salt Salt, ranges rangeSet) *Digest {
	d := &Digest{Salt: salt, Ranges: ranges}
	for _, m := range c.view.order {
		if m.hidden || !ranges.has(salt.owner(m)) {
			continue
		}
		entry := salt.entry(m)
		if !c.view.gossipsRecordOf(m) {
			entry.Version = 0 // others must not request the record
		}
		d.Entries = append(d.Entries, entry)
	}
	for k, t := range c.remembered.tombstones { // with these entries, neighbours do not send the old records of evicted members
		if name := salt.name(block.ID(k)); ranges.has(name) {
			d.Entries = append(d.Entries, DigestEntry{Owner: name, Fingerprint: salt.fingerprint(t.record)})
		}
	}
	slices.SortFunc(d.Entries, func(a, b DigestEntry) int { // of two entries with one name, the one with the higher version remains
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(b.Version, a.Version), cmp.Compare(a.Fingerprint, b.Fingerprint))
	})
	d.Entries = slices.CompactFunc(d.Entries, func(a, b DigestEntry) bool { return a.Owner == b.Owner })
	d.truncate()
	return d
}

// truncate removes the last ranges if the entries do not fit into a message.
func (d *Digest) truncate() {
	size := 0
	for i, k := range d.Entries {
		if size += k.size(); size > maxDigestBytes {
			d.truncateFrom(i)
			return
		}
	}
}

// truncateFrom removes the range that contains the i-th entry, and all later ranges.
func (d *Digest) truncateFrom(i int) {
	count := 8 * len(d.Ranges)
	first := rangeOf(d.Entries[i].Owner, count)
	for r := first; r < count; r++ {
		d.Ranges[r/8] &^= 1 << (r % 8)
	}
	for i > 0 && rangeOf(d.Entries[i-1].Owner, count) == first {
		i--
	}
	d.Entries = d.Entries[:i]
}

func appendSums(b []byte, salt Salt, sums []uint32) []byte {
	b = appendSalt(b, salt)
	for _, s := range sums {
		b = binary.BigEndian.AppendUint32(b, s)
	}
	return b
}

func decodeRangeSums(b []byte) (Message, error) {
	var m memberpb.RangeSums
	if err := unmarshal("ranges", b, rangeSumsRules, &m); err != nil {
		return nil, err
	}
	r := &RangeSums{}
	packed := reader{b: m.Sums}
	for r.Salt = packed.salt(); packed.more(); {
		r.Sums = append(r.Sums, uint32(packed.number(sumSize)))
	}
	if packed.err == nil && (len(r.Sums) < 8 || !isPowerOfTwo(len(r.Sums))) {
		packed.err = fmt.Errorf("%d sums", len(r.Sums))
	}
	if packed.err != nil {
		return nil, malformed("ranges", packed.err)
	}
	var err error
	if r.Beats, err = decodeBeats(m.Beats); err != nil {
		return nil, malformed("ranges", err)
	}
	return r, nil
}
