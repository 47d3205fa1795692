package membership

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/p2p/membership/memberpb"
	"grapevine/p2p/wire"
)

func someTagSet() *TagSet {
	return &TagSet{Owner: block.PublicKey{0xaa, 31: 0xab}, Incarnation: 0x0102, Version: 3, Tags: []Tag{{"a", ""}, {"name", "é"}}, Signature: block.Signature{0xcc}}
}

func TestTagSetEncoding(t *testing.T) {
	want := "01" + "aa" + strings.Repeat("00", 30) + "ab" + "0000000000000102" + "0000000000000003" + "02" + "0161" + "00" + "046e616d65" + "02c3a9" +
		"cc" + strings.Repeat("00", 63)
	if got := hex.EncodeToString(someTagSet().Bytes()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDecodeRefusesTags(t *testing.T) {
	with := func(tags ...Tag) []byte { return Encode(&Tags{Sets: []*TagSet{{Version: 1, Tags: tags}}}) }
	packed := func(set []byte) []byte {
		return wrap(fieldTags, &memberpb.Tags{Sets: append([]byte{byte(len(set))}, set...)})
	}
	numbered := func(count, size int) (tags []Tag) {
		for i := range count {
			tags = append(tags, Tag{fmt.Sprintf("%02d", i), strings.Repeat("x", size)})
		}
		return tags
	}
	for _, valid := range [][]byte{with(numbered(maxTags, maxTagBytes/maxTags-2)...), packed(someTagSet().Bytes())} {
		if _, err := Decode(valid); err != nil {
			t.Fatal(err)
		}
	}
	for name, in := range map[string][]byte{
		"no list":             Encode(&Tags{}),
		"no sums":             wrap(fieldTags, &memberpb.Tags{Sums: make([]byte, saltBytes)}),
		"two sums":            Encode(&Tags{Sums: make([]uint32, 2)}),
		"nine sums":           Encode(&Tags{Sums: make([]uint32, 9)}),
		"sums and a request":  Encode(&Tags{Sums: []uint32{1}, Want: []uint32{1}}),
		"ranges and requests": Encode(&Tags{Ranges: rangeSet{1}, Want: []uint32{1}}),
		"ranges alone":        wrap(fieldTags, &memberpb.Tags{Ranges: []byte{1}}),
		"24 ranges":           Encode(&Tags{Ranges: make(rangeSet, 3)}),
		"an empty offer":      wrap(fieldTags, &memberpb.Tags{Entries: make([]byte, saltBytes)}),
		"two salts":           wrap(fieldTags, &memberpb.Tags{Entries: appendEntries(nil, 1, []DigestEntry{{}}), Want: appendWant(nil, 2, []uint32{1})}),
		"version 0":           Encode(&Tags{Sets: []*TagSet{{}}}),
		"another format":      packed(append([]byte{2}, someTagSet().Bytes()[1:]...)),
		"a byte less":         packed(someTagSet().Bytes()[:someTagSet().size()-1]),
		"a byte more":         packed(append(someTagSet().Bytes(), 0)),
		"an empty key":        with(Tag{}),
		"a capital":           with(Tag{"A", ""}),
		"a long key":          with(Tag{strings.Repeat("k", maxTagKey+1), ""}),
		"a line break":        with(Tag{"a", "\n"}),
		"no UTF-8":            with(Tag{"a", "\xff"}),
		"a key twice":         with(Tag{"a", "1"}, Tag{"a", "2"}),
		"keys descend":        with(Tag{"b", ""}, Tag{"a", ""}),
		"too many tags":       with(numbered(maxTags+1, 0)...),
		"too many bytes":      with(numbered(5, 203)...),
	} {
		if m, err := Decode(in); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %#v, %v", name, m, err)
		}
	}
}

func FuzzTagSet(f *testing.F) {
	f.Add(someTagSet().Bytes())
	f.Fuzz(func(t *testing.T, in []byte) {
		if s, err := DecodeTagSet(in); err == nil && (!bytes.Equal(s.Bytes(), in) || s.size() != len(in)) {
			t.Fatalf("%x is encoded again as %x, with the size %d", in, s.Bytes(), s.size())
		}
	})
}
