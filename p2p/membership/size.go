package membership

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// Size returns the size of the encoded message, without encoding it.
func Size(m Message) int {
	inner := 0
	switch m := m.(type) {
	case *Check:
		inner = bytesFieldSize(sumBytes) + varintFieldSize(uint64(m.Count)) + m.Beats.size() + boolSize(m.Reply)
	case *Digest:
		entries := saltBytes
		for _, k := range m.Entries {
			entries += k.size()
		}
		inner = bytesFieldSize(entries) + bytesFieldSize(len(m.Ranges)) + m.Beats.size()
	case *Delta:
		records, want := 0, 0
		for _, r := range m.Records {
			records += r.packedSize()
		}
		if len(m.Want) > 0 {
			want = saltBytes + nameSize*len(m.Want)
		}
		inner = bytesFieldSize(records) + bytesFieldSize(want)
	case *Liveness:
		silent, beats := 0, 0
		for _, x := range m.Silent {
			silent += markSize - maxIndexSize + uvarintSize(uint64(x.Index))
		}
		for _, x := range m.Beats {
			beats += requestedBeatSize - maxIndexSize + uvarintSize(uint64(x.Index))
		}
		inner = bytesFieldSize(silent) + boolSize(m.Suspect) + bytesFieldSize(beats)
	case *Flow:
		inner = varintFieldSize(m.Epoch) + bytesFieldSize(8*len(m.Sums)) + varintFieldSize(m.MaxLag) + boolSize(m.Reply) + boolSize(m.OwnLabel)
		if m.Label > 0 {
			inner += 1 + 8 // the tag and a fixed64
		}
	case *RangeSums:
		inner = bytesFieldSize(saltBytes+sumSize*len(m.Sums)) + m.Beats.size()
	case *Tags:
		inner = m.size()
	default:
		panic(fmt.Sprintf("membership: message of type %T", m))
	}
	return 1 + protowire.SizeBytes(inner)
}

// size returns the size of the field with the heartbeats.
func (b *Beats) size() int {
	if len(b.List) == 0 {
		return 0
	}
	size := saltBytes
	for _, x := range b.List {
		size += beatSize - maxIndexSize + uvarintSize(uint64(x.Index))
	}
	return bytesFieldSize(size)
}

// The following functions return the sizes of protobuf fields. Each tag takes one byte. A field with the zero value is
// omitted, and so has size 0.

func bytesFieldSize(n int) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeBytes(n)
}

func varintFieldSize(n uint64) int {
	if n == 0 {
		return 0
	}
	return 1 + uvarintSize(n)
}

func boolSize(t bool) int {
	if t {
		return 2
	}
	return 0
}

func uvarintSize(n uint64) int { return protowire.SizeVarint(n) }
