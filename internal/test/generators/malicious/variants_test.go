package malicious

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"grapevine/block"
)

// corpus has recorded messages by type, and within a type by shape, so that frequent messages do not displace rare ones.
type corpus map[string][]*recordings

type recordings struct {
	shape  uint64
	frames []frame // the first few and the latest, oldest first
}

const keptFirst, keptFrames = 4, 24

func (c corpus) add(f frame, d decoded) {
	name, shape := d.name(), d.shape()
	i := slices.IndexFunc(c[name], func(r *recordings) bool { return r.shape == shape })
	if i < 0 {
		i, c[name] = len(c[name]), append(c[name], &recordings{shape: shape})
	}
	r := c[name][i]
	if slices.ContainsFunc(r.frames, func(known frame) bool { return bytes.Equal(known.data, f.data) }) {
		return
	}
	if r.frames = append(r.frames, f); len(r.frames) > keptFrames {
		r.frames = slices.Delete(r.frames, keptFirst, keptFirst+1)
	}
}

// pick returns a message of a type: as often one of the latest as any.
func (c corpus) pick(rng *rand.Rand, name string) (frame, bool) {
	shape, age, anyAge := rng.Float64(), rng.Float64(), rng.IntN(2) == 0
	if len(c[name]) == 0 {
		return frame{}, false
	}
	var weighted []*recordings // a large message has more fields
	for _, r := range c[name] {
		weighted = append(weighted, slices.Repeat([]*recordings{r}, 1+min(len(r.frames[0].data)/100, 3))...)
	}
	frames := weighted[int(shape*float64(len(weighted)))].frames
	if !anyAge {
		frames = frames[max(0, len(frames)-3):]
	}
	return frames[int(age*float64(len(frames)))], true
}

func newRand(seed, stream uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, stream)) }

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// mutator makes variants of messages.
type mutator struct {
	parser // without fields
	w      *world
	corpus corpus
}

// vary returns a well-formed variant of a message, and describes it. One seed changes the same fields of different messages in the same
// way. Now and then, or if no attempt is well-formed, the variant is the message itself.
func (m *mutator) vary(f frame, seed uint64) (frame, string) {
	isReplay := newRand(seed, math.MaxUint64).IntN(12) == 0
	for attempt := uint64(0); attempt < 8 && !isReplay; attempt++ {
		rng := newRand(seed, attempt)
		d := f.decode()
		changes := m.change(rng, d)
		if variant, err := d.encode(); err == nil && !bytes.Equal(variant.data, f.data) && variant.wellFormed(m.w) {
			return variant, changes
		}
	}
	return f, "unchanged"
}

func (m *mutator) fieldsOf(d decoded, sign bool) []field {
	p := m.parser
	p.sign = sign
	p.addMessage(d)
	return p.fields
}

// change sets a few fields of a message.
func (m *mutator) change(rng *rand.Rand, d decoded) string {
	sign, salt, count := rng.IntN(3) > 0, rng.Uint64(), oneOf(rng, 1, 1, 1, 1, 1, 2, 2, 2, 3, 3, 4)
	shift := uint64(0) // added to all chosen numbers, since related numbers are often valid only if they change together
	if count > 1 && rng.IntN(4) == 0 {
		shift = distance(rng)
	}
	fields := m.fieldsOf(d, sign)
	rank := func(f field) float64 { // a weighted draw that depends on the name alone
		h := fnv.New64a()
		h.Write([]byte(f.name))
		return newRand(salt, h.Sum64()).ExpFloat64() * float64(1+2*f.depth)
	}
	ranks := map[string]float64{}
	for _, f := range fields {
		ranks[f.name] = rank(f)
	}
	slices.SortStableFunc(fields, func(a, b field) int { return cmp.Compare(ranks[a.name], ranks[b.name]) })
	var changes []string
	for _, f := range fields[:min(count, len(fields))] {
		rng := newRand(rng.Uint64(), 0)
		if f.bits == 0 {
			value := m.otherBytes(rng, d.name(), f)
			f.setBytes(value)
			changes = append(changes, fmt.Sprintf("%s %.8x (%d bytes) → %.8x (%d)", f.name, f.bytes, len(f.bytes), value, len(value)))
			continue
		}
		value := f.number + shift
		if shift == 0 {
			value = m.otherNumber(rng, d.name(), f)
		}
		value &= math.MaxUint64 >> (64 - f.bits)
		f.setNumber(value)
		changes = append(changes, fmt.Sprintf("%s %d → %d", f.name, f.number, value))
	}
	return fmt.Sprintf("%s; signed: %v", strings.Join(changes, ", "), sign)
}

// distance returns a positive or negative difference.
func distance(rng *rand.Rand) uint64 {
	d := oneOf[uint64](rng, 1, 1, 1, 2, 3, 10, 100, 1000, 1<<rng.IntN(10), 1<<rng.IntN(64))
	return oneOf(rng, d, d, -d)
}

// otherNumber returns a boundary value, a value near the present one, or that of another message.
func (m *mutator) otherNumber(rng *rand.Rand, name string, f field) uint64 {
	if f.bits == 1 {
		return f.number ^ 1
	}
	switch rng.IntN(9) {
	case 0:
		return 0
	case 1:
		return 1 + rng.Uint64N(10)
	case 2:
		return 1 << rng.IntN(min(f.bits, 10))
	case 3:
		return oneOf[uint64](rng, math.MaxUint64, 1<<(f.bits-1), 1<<(f.bits-1)-1, block.MaxHeight, 1<<rng.IntN(f.bits), 1<<rng.IntN(f.bits)-1,
			math.Float64bits(math.Inf(1)))
	case 4, 5:
		return f.number + distance(rng)
	case 6:
		return m.tip.Height + oneOf(rng, 0, distance(rng))
	}
	return m.donor(rng, name, f).number
}

// otherBytes returns a byte string of another length, with a boundary value in it, or that of another message.
func (m *mutator) otherBytes(rng *rand.Rand, name string, f field) []byte {
	b := bytes.Clone(f.bytes)
	at := int(rng.Float64() * float64(len(b)))
	switch kind := rng.IntN(12); {
	case kind == 0:
		return nil
	case kind == 1:
		return binary.AppendUvarint(b[:oneOf(rng, 0, at)], distance(rng))
	case kind == 2:
		return oneOf(rng, b[:at], b[at:], b[:min(1, len(b))], b[:len(b)/2])
	case kind == 3:
		return bytes.Repeat(b, oneOf(rng, 2, 3, 64))
	case kind == 4:
		return bytes.Repeat([]byte{oneOf[byte](rng, 0, 1, 0xff)}, len(b))
	case kind <= 7 && len(b) > 0:
		at = oneOf(rng, at, at, at%16, len(b)-1-at%64) // formats have their numbers at the ends
		b[at] = oneOf(rng, b[at]^1, b[at]+1, b[at]-1, 0, 0x7f, 0xff)
		return b
	case kind == 8:
		return append(b, m.donor(rng, name, f).bytes...)
	}
	return m.donor(rng, name, f).bytes
}

// donor returns the same field of another message of the type, or a similar field of any message. If there is none, it returns f.
func (m *mutator) donor(rng *rand.Rand, name string, f field) field {
	matches := func(other field) bool { return other.name == f.name }
	anyType := rng.IntN(3) == 0
	if anyType {
		matches = func(other field) bool {
			return other.bits == f.bits && (len(other.bytes) == len(f.bytes) || len(f.bytes) == 0)
		}
	}
	for range 8 {
		if anyType {
			name = oneOf(rng, messageTypes...)
		}
		if other, ok := m.corpus.pick(rng, name); ok {
			fields := slices.DeleteFunc(m.fieldsOf(other.decode(), false), func(other field) bool { return !matches(other) })
			if len(fields) > 0 {
				return oneOf(rng, fields...)
			}
		}
	}
	return f
}
