package membership

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/p2p/membership/memberpb"
	"grapevine/p2p/wire"
)

func someMessages() []Message {
	beats := Beats{1 << 63, []Beat{{0, 1, chainLink{9}, 0}, {1<<24 - 1, chainLength, chainLink{8}, 255}}}
	return []Message{
		&Check{},
		&Check{Sum: Sum{1, 1 << 63}, Count: 7, Beats: beats, Reply: true},
		&Digest{},
		&Digest{Salt: 1, Entries: []DigestEntry{{0, 0, 0}, {1, 1 << 63, 1 << 15}, {1<<24 - 1, 7, 9}}, Ranges: rangeSet{0, 1}, Beats: beats},
		&RangeSums{Sums: make([]uint32, 8)},
		&RangeSums{Salt: 1 << 63, Sums: []uint32{1, 1 << 31, 2: 0, 15: 7}, Beats: beats},
		&Delta{},
		&Delta{Records: []*Record{someRecord(), {Version: 1}}, Salt: 1 << 63, Want: []uint32{0, 1, 1<<24 - 1}},
		&Flow{},
		&Flow{Epoch: 1 << 63, Label: 1<<64 - 1, Sums: shares{1, -2, 3e20, 0.1, -maxSum}, MaxLag: 7, Reply: true, OwnLabel: true},
		&Tags{Salt: 1, Sums: []uint32{1 << 31}},
		&Tags{Salt: 1, Sums: make([]uint32, 8)},
		&Tags{Salt: 1, Ranges: rangeSet{0xff}},
		&Tags{Salt: 1 << 63, Entries: []DigestEntry{{0, 1, 2}, {1<<24 - 1, 1 << 63, 9}}, Ranges: rangeSet{0, 1}},
		&Tags{Salt: 1, Entries: []DigestEntry{{7, 1, 2}}, Want: []uint32{0, 5}, Sets: []*TagSet{{Version: 1}, someTagSet()}},
		&Liveness{},
		&Liveness{Silent: []Mark{{0, 0, 0}, {1 << 63, 1<<16 - 1, chainLength}}, Suspect: true, Beats: []RequestedBeat{{0, 1, chainLink{1}, 0}, {1 << 63, chainLength, chainLink{2}, 255}}},
	}
}

func TestMessagesRoundTrip(t *testing.T) {
	for _, m := range someMessages() {
		got, err := Decode(Encode(m))
		if err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%#v came back as %#v, %v", m, got, err)
		}
		if size := len(Encode(m)); Size(m) != size {
			t.Errorf("%#v has %d bytes, and Size returns %d", m, size, Size(m))
		}
	}
}

func TestDecodeRefuses(t *testing.T) {
	check := func(list ...Beat) []byte { return Encode(&Check{Beats: Beats{List: list}}) }
	beats := func(b []byte) []byte { return wrap(fieldCheck, &memberpb.Check{Sum: make([]byte, 16), Beats: b}) }
	tests := map[string][]byte{
		"nothing":            nil,
		"another message":    protowire.AppendBytes(protowire.AppendTag(nil, 8, protowire.BytesType), nil),
		"two":                append(Encode(&Delta{}), Encode(&Delta{})...),
		"short sum":          wrap(fieldCheck, &memberpb.Check{Sum: make([]byte, 15)}),
		"a salt alone":       beats([]byte{7: 1}),
		"half a heartbeat":   beats([]byte{7: 1, 10: 1, 11: 1, 18: 1}),
		"heartbeat 0":        check(Beat{}),
		"heartbeat too high": check(Beat{Index: chainLength + 1}),
		"heartbeats descend": check(Beat{Name: 2, Index: 1}, Beat{Name: 1, Index: 1}),
		"heartbeat twice":    check(Beat{Name: 1, Index: 1}, Beat{Name: 1, Index: 2}),
		"no salt":            wrap(fieldDigest, &memberpb.Digest{}),
		"long number":        wrap(fieldDigest, &memberpb.Digest{Entries: append(make([]byte, 11), 0x80, 0, 1, 1)}),
		"owners descend":     Encode(&Digest{Entries: []DigestEntry{{2, 1, 1}, {1, 1, 1}}}),
		"owner twice":        Encode(&Digest{Entries: []DigestEntry{{2, 1, 1}, {2, 2, 1}}}),
		"half an owner":      wrap(fieldDigest, &memberpb.Digest{Entries: make([]byte, 8+3+1+1)}),
		"three eighths":      Encode(&Digest{Ranges: make(rangeSet, 3)}),
		"no sums":            wrap(fieldRangeSums, &memberpb.RangeSums{}),
		"four sums":          Encode(&RangeSums{Sums: make([]uint32, 4)}),
		"nine sums":          Encode(&RangeSums{Sums: make([]uint32, 9)}),
		"half a sum":         wrap(fieldRangeSums, &memberpb.RangeSums{Sums: make([]byte, 8+4*8+2)}),
		"record cut":         wrap(fieldDelta, &memberpb.Delta{Records: []byte{200, 1, 1}}),
		"not a record":       wrap(fieldDelta, &memberpb.Delta{Records: append([]byte{205, 1}, make([]byte, 205)...)}),
		"half a want":        wrap(fieldDelta, &memberpb.Delta{Want: make([]byte, 8+2)}),
		"wants but a salt":   wrap(fieldDelta, &memberpb.Delta{Want: make([]byte, 8)}),
		"wants descend":      Encode(&Delta{Want: []uint32{2, 1}}),
		"want twice":         Encode(&Delta{Want: []uint32{2, 2}}),
		"too many wants":     wrap(fieldDelta, &memberpb.Delta{Want: make([]byte, maxWant+3)}),
		"too many records":   wrap(fieldDelta, &memberpb.Delta{Records: make([]byte, maxRecords+1)}),
		"a mark cut":         wrap(fieldLiveness, &memberpb.Liveness{Silent: make([]byte, 8+2)}),
		"mark too high":      Encode(&Liveness{Silent: []Mark{{Index: chainLength + 1}}}),
		"marks descend":      Encode(&Liveness{Silent: []Mark{{Owner: 2}, {Owner: 1}}}),
		"a sum less":         wrap(fieldFlow, &memberpb.Flow{Sums: make([]float64, len(shares{})-1)}),
		"no number":          Encode(&Flow{Sums: shares{math.NaN()}}),
		"beyond numbers":     Encode(&Flow{Sums: shares{math.Inf(-1)}}),
		"a word cut":         wrap(fieldLiveness, &memberpb.Liveness{Beats: make([]byte, 8+2)}),
		"word 0":             Encode(&Liveness{Beats: []RequestedBeat{{}}}),
		"word too high":      Encode(&Liveness{Beats: []RequestedBeat{{Index: chainLength + 1}}}),
		"words descend":      Encode(&Liveness{Beats: []RequestedBeat{{Owner: 2, Index: 1}, {Owner: 1, Index: 1}}}),
		"too many marks":     wrap(fieldLiveness, &memberpb.Liveness{Silent: make([]byte, maxMarks+1)}),
	}
	for name, in := range tests {
		if m, err := Decode(in); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %#v, %v", name, m, err)
		}
	}
}

// Messages of the maximum size fit into one of the control lane.
func TestLimitsFit(t *testing.T) {
	if n := maxBeats + maxDigestBytes + maxRanges/8 + 256; n > wire.MaxControl {
		t.Errorf("a Digest may have %d bytes", n)
	}
	if n := maxRecords + maxWant + 256; n > wire.MaxControl {
		t.Errorf("a Delta may have %d bytes", n)
	}
	if n := maxRecords + nameSize*MaxTagsWanted + 256; n > wire.MaxControl {
		t.Errorf("a Tags may have %d bytes", n)
	}
	if n := maxMarks + maxRequestedBeats + 256; n > wire.MaxControl {
		t.Errorf("a Liveness may have %d bytes", n)
	}
}

func TestAges(t *testing.T) {
	last := time.Duration(-1)
	for a := range 256 {
		d := Age(a).duration()
		if ageOf(d) != Age(a) || d <= last {
			t.Errorf("age %d is %v, which is encoded as %d", a, d, ageOf(d))
		}
		last = d
	}
	for _, d := range []time.Duration{-time.Second, 0, 12749 * time.Millisecond, 12750 * time.Millisecond, 13 * time.Second, 100 * time.Second, time.Hour} {
		if got := ageOf(d).duration(); got < last && (got-max(0, d)).Abs() > coarseUnit/2 {
			t.Errorf("%v is decoded as %v", d, got)
		}
	}
}

func TestSizes(t *testing.T) {
	if got, want := beatSize+saltBytes, len(appendBeats(nil, Beats{List: []Beat{{Index: chainLength}}})); got != want {
		t.Errorf("beatSize allows %d bytes, want %d", got, want)
	}
	if got, want := markSize, len(appendMarks(nil, []Mark{{Index: chainLength}})); got != want {
		t.Errorf("markSize is %d, want %d", got, want)
	}
	if got, want := requestedBeatSize, len(appendRequestedBeats(nil, []RequestedBeat{{Index: chainLength}})); got != want || maxRequestedBeats/requestedBeatSize < maxMarks/markSize {
		t.Errorf("requestedBeatSize is %d, want %d, and room for as many as marks", got, want)
	}
	for _, n := range []uint64{0, 1, 127, 128, 16383, 16384, 1<<63 - 1, 1 << 63} {
		k := DigestEntry{Version: n}
		if got, want := saltBytes+k.size(), len(appendEntries(nil, 0, []DigestEntry{k})); got != want {
			t.Errorf("version %d: %d bytes, want %d", n, got, want)
		}
	}
}

func fuzzMessage(f *testing.F, kind Message) {
	for _, m := range someMessages() {
		if reflect.TypeOf(m) == reflect.TypeOf(kind) {
			f.Add(Encode(m))
		}
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		m, err := Decode(in)
		if err != nil {
			return
		}
		again := Encode(m)
		back, err := Decode(again)
		if err != nil || !bytes.Equal(Encode(back), again) {
			t.Fatalf("%#v came back as %#v, %v", m, back, err)
		}
	})
}

func FuzzCheck(f *testing.F)     { fuzzMessage(f, &Check{}) }
func FuzzDigest(f *testing.F)    { fuzzMessage(f, &Digest{}) }
func FuzzRangeSums(f *testing.F) { fuzzMessage(f, &RangeSums{}) }
func FuzzDelta(f *testing.F)     { fuzzMessage(f, &Delta{}) }
func FuzzLiveness(f *testing.F)  { fuzzMessage(f, &Liveness{}) }
func FuzzTags(f *testing.F)      { fuzzMessage(f, &Tags{}) }
func FuzzFlow(f *testing.F)      { fuzzMessage(f, &Flow{}) }
