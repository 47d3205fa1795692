package membership

import (
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/p2p/membership/memberpb"
	"grapevine/p2p/wire"
)

// Tags is the message by which neighbours reconcile their tag sets. docs/spec/membership.md describes the exchange.
type Tags struct {
	Salt    Salt          // key of the hashes in Sums, Entries and Want
	Sums    []uint32      // checksums of equal ranges of the name space; with Sums, the message has no other list
	Entries []DigestEntry // sets that the sender has, sorted by name
	Ranges  rangeSet      // the ranges in which Entries is complete; empty: none; with Ranges, Want and Sets are empty
	Want    []uint32      // sorted names of the owners whose sets are requested
	Sets    []*TagSet
}

func (*Tags) message() {}

// MaxTagsWanted is the maximum length of Tags.Want. An answer has no room for more sets.
const MaxTagsWanted = 512

var tagsRules = []wire.FieldRule{
	{Number: 1, Type: protowire.BytesType, Max: saltBytes + sumSize*maxRanges},
	{Number: 2, Type: protowire.BytesType, Max: saltBytes + maxDigestBytes},
	{Number: 3, Type: protowire.BytesType, Max: maxRanges / 8},
	{Number: 4, Type: protowire.BytesType, Max: saltBytes + nameSize*MaxTagsWanted},
	{Number: 5, Type: protowire.BytesType, Max: maxRecords},
}

// IsTags reports whether an encoded message claims to be of type Tags. These messages have a rate limit of their own.
func IsTags(b []byte) bool {
	field, _, n := protowire.ConsumeTag(b)
	return n > 0 && field == fieldTags
}

func (m *Tags) proto() *memberpb.Tags {
	out := &memberpb.Tags{Ranges: m.Ranges, Want: appendWant(nil, m.Salt, m.Want)}
	if len(m.Sums) > 0 {
		out.Sums = appendSums(nil, m.Salt, m.Sums)
	}
	if len(m.Entries)+len(m.Ranges) > 0 {
		out.Entries = appendEntries(nil, m.Salt, m.Entries)
	}
	for _, s := range m.Sets {
		out.Sets = append(binary.AppendUvarint(out.Sets, uint64(s.size())), s.Bytes()...)
	}
	return out
}

// size returns the size of the encoded memberpb.Tags.
func (m *Tags) size() int {
	var sums, entries, want, sets int
	if len(m.Sums) > 0 {
		sums = saltBytes + sumSize*len(m.Sums)
	}
	if len(m.Entries)+len(m.Ranges) > 0 {
		entries = saltBytes
	}
	for _, e := range m.Entries {
		entries += e.size()
	}
	if len(m.Want) > 0 {
		want = saltBytes + nameSize*len(m.Want)
	}
	for _, s := range m.Sets {
		sets += s.packedSize()
	}
	return bytesFieldSize(sums) + bytesFieldSize(entries) + bytesFieldSize(len(m.Ranges)) + bytesFieldSize(want) + bytesFieldSize(sets)
}

func decodeTags(b []byte) (Message, error) {
	var p memberpb.Tags
	if err := unmarshal("tags", b, tagsRules, &p); err != nil {
		return nil, err
	}
	m := &Tags{Ranges: p.Ranges}
	if err := errors.Join(m.decodeNames(&p), m.decodeSets(p.Sets)); err != nil {
		return nil, malformed("tags", err)
	}
	switch others := len(p.Entries) + len(p.Ranges) + len(p.Want) + len(p.Sets); {
	case (len(p.Sums) > 0) == (others > 0):
		return nil, malformed("tags", errors.New("want either checksums or other lists"))
	case len(p.Ranges) > 0 && (!isPowerOfTwo(len(p.Ranges)) || len(p.Entries) == 0 || len(p.Want)+len(p.Sets) > 0):
		return nil, malformed("tags", fmt.Errorf("an invalid digest of %d ranges", 8*len(p.Ranges)))
	case len(p.Ranges) == 0 && len(p.Entries) == saltBytes:
		return nil, malformed("tags", errors.New("an offer of nothing"))
	}
	return m, nil
}

// decodeNames decodes the lists that begin with a salt.
func (m *Tags) decodeNames(p *memberpb.Tags) (err error) {
	if m.Salt, m.Want, err = decodeWant(p.Want); err != nil {
		return err
	}
	if len(p.Entries) > 0 {
		wantSalt := m.Salt
		if m.Salt, m.Entries, err = decodeEntries(p.Entries); err != nil {
			return err
		}
		if len(m.Want) > 0 && wantSalt != m.Salt {
			return errors.New("two salts")
		}
	}
	if len(p.Sums) == 0 {
		return nil
	}
	r := reader{b: p.Sums}
	for m.Salt = r.salt(); r.more(); {
		m.Sums = append(m.Sums, uint32(r.number(sumSize)))
	}
	if n := len(m.Sums); r.err == nil && n != 1 && (n < 8 || !isPowerOfTwo(n)) {
		return fmt.Errorf("%d sums", n)
	}
	return r.err
}

func (m *Tags) decodeSets(b []byte) error {
	r := reader{b: b}
	for r.more() {
		raw := r.bytes(r.uvarint())
		if r.err != nil {
			break
		}
		s, err := DecodeTagSet(raw)
		if err != nil {
			return fmt.Errorf("tag set: %w", err)
		}
		m.Sets = append(m.Sets, s)
	}
	return r.err
}
