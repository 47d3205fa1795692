package membership

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"grapevine/block"
)

// Limits of a tag set.
const (
	maxTags     = 32      // maximum number of tags
	maxTagBytes = 1 << 10 // maximum size of all keys and values together
	maxTagKey   = 32
	maxTagValue = 255

	tagSetFormat = 1
	tagSetHeader = 1 + len(block.PublicKey{}) + 8 + 8 + 1
)

// Tag is a key-value pair that a member publishes.
type Tag struct{ Key, Value string }

// Check returns an error if the tag is invalid.
func (t Tag) Check() error {
	isForeign := func(r rune) bool { return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789._-", r) }
	if t.Key == "" || len(t.Key) > maxTagKey || strings.ContainsFunc(t.Key, isForeign) {
		return fmt.Errorf("tag %.40q: want a key of 1 to %d lower-case letters, digits, dots, hyphens and underscores", t.Key, maxTagKey)
	}
	if len(t.Value) > maxTagValue {
		return fmt.Errorf("tag %q has a value of %d bytes: want at most %d", t.Key, len(t.Value), maxTagValue)
	}
	if !utf8.ValidString(t.Value) || strings.ContainsFunc(t.Value, isControl) {
		return fmt.Errorf("tag %q has the value %.40q: want UTF-8 without control characters", t.Key, t.Value)
	}
	return nil
}

// sortedTags returns the tags of a map, sorted by key.
func sortedTags(tags map[string]string) (out []Tag) {
	for _, k := range slices.Sorted(maps.Keys(tags)) {
		out = append(out, Tag{k, tags[k]})
	}
	return out
}

// checkTags returns an error if a tag set cannot contain the list.
func checkTags(list []Tag) error {
	size := 0
	for i, t := range list {
		if err := t.Check(); err != nil {
			return err
		}
		if i > 0 && t.Key <= list[i-1].Key {
			return errors.New("tags out of order")
		}
		size += len(t.Key) + len(t.Value)
	}
	if len(list) > maxTags || size > maxTagBytes {
		return fmt.Errorf("%d tags of %d bytes: want at most %d tags and %d bytes", len(list), size, maxTags, maxTagBytes)
	}
	return nil
}

// TagSet is all tags of an owner, with one version and one signature. docs/spec/membership.md has the encoding.
type TagSet struct {
	Owner       block.PublicKey
	Incarnation uint64 // incarnation of the owner's record when the owner signed the set
	Version     uint64 // from 1 in each incarnation
	Tags        []Tag  // sorted by key
	Signature   block.Signature

	hash block.ID // zero until id is called
}

// Content returns the bytes that the signature covers.
func (s *TagSet) Content() []byte {
	b := append(make([]byte, 0, s.size()), tagSetFormat)
	b = append(b, s.Owner[:]...)
	b = binary.BigEndian.AppendUint64(b, s.Incarnation)
	b = binary.BigEndian.AppendUint64(b, s.Version)
	b = append(b, byte(len(s.Tags)))
	for _, t := range s.Tags {
		b = appendText(appendText(b, t.Key), t.Value)
	}
	return b
}

// Bytes returns the encoded set.
func (s *TagSet) Bytes() []byte { return append(s.Content(), s.Signature[:]...) }

// size returns the size of the encoded set.
func (s *TagSet) size() int {
	n := tagSetHeader + len(s.Signature)
	for _, t := range s.Tags {
		n += 1 + len(t.Key) + 1 + len(t.Value)
	}
	return n
}

// packedSize returns the size of the encoded set in a list, its length prefix included.
func (s *TagSet) packedSize() int {
	size := s.size()
	return uvarintSize(uint64(size)) + size
}

// id returns the SHA-256 hash of the encoded set. Only the goroutine of the core may call it.
func (s *TagSet) id() block.ID {
	if s.hash == (block.ID{}) {
		s.hash = sha256.Sum256(s.Bytes())
	}
	return s.hash
}

// compareVersions compares the incarnations of two sets, and then their versions.
func (s *TagSet) compareVersions(o *TagSet) int {
	return cmp.Or(cmp.Compare(s.Incarnation, o.Incarnation), cmp.Compare(s.Version, o.Version))
}

// supersedes reports whether a set replaces another of the same owner. If the owner has equivocated, all members keep the
// set with the greater hash.
func (s *TagSet) supersedes(o *TagSet) bool {
	a, b := s.id(), o.id()
	return cmp.Or(s.compareVersions(o), bytes.Compare(a[:], b[:])) > 0
}

// DecodeTagSet accepts exactly what Bytes encodes for a valid set. The caller has to verify the signature.
func DecodeTagSet(b []byte) (*TagSet, error) {
	r, s := reader{b: b}, &TagSet{}
	format := r.number(1)
	copy(s.Owner[:], r.bytes(uint64(len(s.Owner))))
	s.Incarnation, s.Version = r.number(8), r.number(8)
	for range min(r.number(1), maxTags+1) { // one tag more than the maximum, so that checkTags reports the error
		key := string(r.bytes(r.number(1)))
		s.Tags = append(s.Tags, Tag{key, string(r.bytes(r.number(1)))})
	}
	copy(s.Signature[:], r.bytes(uint64(len(s.Signature))))
	switch {
	case r.err != nil:
		return nil, r.err
	case format != tagSetFormat:
		return nil, fmt.Errorf("format version %d, this software reads %d", format, tagSetFormat)
	case s.Version == 0:
		return nil, errors.New("version 0")
	case r.more():
		return nil, fmt.Errorf("%d bytes after the signature", len(r.b))
	}
	return s, checkTags(s.Tags)
}
