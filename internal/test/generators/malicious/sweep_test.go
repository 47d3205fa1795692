package malicious

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
)

// assignment sets the number with a name, in any message that has it.
type assignment struct {
	name  string
	value uint64
}

func (a assignment) String() string { return fmt.Sprintf("%s → %d", a.name, a.value) }

// sweep returns a series of variants of a message, and describes it. Either one number takes every order of magnitude, or each number
// in turn takes one extreme value. A few other numbers are changed too, in the same way in all variants. Independent draws would rarely
// hit a narrow range of one field together with certain values of others.
func (m *mutator) sweep(f frame, seed uint64) (variants []frame, changes string) {
	rng, d := newRand(seed, 0), f.decode()
	fields := slices.DeleteFunc(m.fieldsOf(d, false), func(f field) bool { return f.bits == 0 })
	swept, ok := pickSwept(rng, fields)
	if !ok {
		return nil, "no numbers"
	}
	sign, common := rng.IntN(2) == 0, m.commonChanges(rng, f, fields)
	add := func(f frame, a assignment) {
		if v, ok := m.assign(f, sign, append(common, a)); ok {
			variants = append(variants, v)
		}
	}
	if len(fields) > 8 && rng.IntN(2) == 0 {
		value := oneOf[uint64](rng, 0, 0, 1, math.MaxUint64)
		for _, each := range slices.Backward(fields) { // the outer numbers last, since they may make a peer ignore what follows
			add(f, assignment{each.name, value})
		}
		return variants, fmt.Sprintf("each number → %d, with %v; signed: %v", value, common, sign)
	}
	values := []uint64{0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 1024, math.MaxUint64}
	rng.Shuffle(len(values), func(i, k int) { values[i], values[k] = values[k], values[i] })
	for _, value := range values {
		add(f, assignment{swept.name, value})
	}
	if another, ok := m.corpus.pick(rng, d.name()); ok { // two messages that claim the same
		add(another, assignment{swept.name, values[len(values)-1]})
	}
	return variants, fmt.Sprintf("%s %d → %v, with %v; signed: %v", swept.name, swept.number, values, common, sign)
}

// commonChanges returns changes of a message's outer numbers that leave it well-formed. Now and then all counters advance, so that the
// message looks like the next one.
func (m *mutator) commonChanges(rng *rand.Rand, f frame, fields []field) (changes []assignment) {
	advances, name := rng.IntN(5) < 2, f.decode().name()
	latest := m.latestCounters(name)
	for _, each := range fields {
		a := assignment{each.name, each.number + 1}
		switch {
		case each.depth > 0:
			continue
		case each.bits == 1:
			a.value = rng.Uint64N(2)
		case advances && each.bits > 8 && each.number < maxCounter:
			a.value = max(each.number, latest[each.name]) + 1
		case !advances && rng.IntN(3) == 0:
			a.value = oneOf(rng, 0, 0, a.value, m.otherNumber(rng, name, each))
		default:
			continue
		}
		if _, ok := m.assign(f, false, append(changes, a)); ok && a.value != each.number {
			changes = append(changes, a)
		}
	}
	return changes
}

// latestCounters returns the greatest value of each counter in the latest messages of a type.
func (m *mutator) latestCounters(name string) map[string]uint64 {
	greatest := map[string]uint64{}
	for _, r := range m.corpus[name] {
		for _, f := range m.fieldsOf(r.frames[len(r.frames)-1].decode(), false) {
			if f.number < maxCounter {
				greatest[f.name] = max(greatest[f.name], f.number)
			}
		}
	}
	return greatest
}

// maxCounter tells counters and sizes from IDs and times.
const maxCounter = 1 << 24

// pickSwept returns a number that is no flag. It prefers counters and sizes.
func pickSwept(rng *rand.Rand, fields []field) (field, bool) {
	var weighted []field
	for _, f := range fields {
		switch {
		case f.bits == 1:
		case f.bits <= 8 || f.number >= maxCounter || strings.HasPrefix(f.name, "last "):
			weighted = append(weighted, f)
		default:
			weighted = append(weighted, f, f, f, f)
		}
	}
	if len(weighted) == 0 {
		return field{}, false
	}
	return oneOf(rng, weighted...), true
}

// assign returns a message with changed numbers, and reports whether it is well-formed.
func (m *mutator) assign(f frame, sign bool, changes []assignment) (frame, bool) {
	d := f.decode()
	fields := m.fieldsOf(d, sign)
	for _, a := range changes {
		if i := slices.IndexFunc(fields, func(f field) bool { return f.name == a.name && f.bits > 0 }); i >= 0 {
			fields[i].setNumber(a.value & (math.MaxUint64 >> (64 - fields[i].bits)))
		}
	}
	variant, err := d.encode()
	return variant, err == nil && variant.wellFormed(m.w)
}
