package malicious

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/dissemination/message/messagepb"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
	"grapevine/p2p/wire/wirepb"
)

// field is a number or a byte string somewhere in a message.
type field struct {
	name  string
	depth int // how many formats enclose it, apart from the message's own

	bits      int // of a number; zero: the field has bytes
	number    uint64
	setNumber func(uint64)

	bytes    []byte
	setBytes func([]byte)
}

// parser lists the fields of a message, also those of the formats that its byte strings contain. Setting a field encodes all that
// encloses it again.
type parser struct {
	network block.ID
	tip     block.Tip // of the member
	key     sig.Key
	sign    bool // the member signs what it changes, in its own name
	forge   bool // also headers
	fields  []field
}

// place is where fields are added.
type place struct {
	prefix  string
	depth   int
	changed func() // called after a field was set
}

func (p *parser) addNumber(at place, name string, bits int, value uint64, set func(uint64)) {
	p.fields = append(p.fields, field{name: at.prefix + name, depth: at.depth, bits: bits, number: value, setNumber: func(v uint64) {
		set(v)
		at.changed()
	}})
}

// addBytes adds a byte string, and the fields inside it.
func (p *parser) addBytes(at place, name string, value []byte, set func([]byte)) {
	f := field{name: at.prefix + name, depth: at.depth, bytes: value, setBytes: func(v []byte) {
		set(v)
		at.changed()
	}}
	p.fields = append(p.fields, f)
	switch f.name {
	case orderingType:
		p.addOrdering(f)
	case "Seal.seal":
		if s, err := block.DecodeSeal(value); err == nil {
			p.addStruct(place{"seal.", f.depth + 1, func() { f.setBytes(s.Bytes()) }}, reflect.ValueOf(s).Elem())
		}
	case "Txs.txs", "FetchReply.txs", "Announce.prefill":
		p.addFirstTx(f)
	case "Delta.records":
		p.addFirstRecord(f)
	case "Tags.sets":
		p.addFirstTagSet(f)
	default:
		p.addHeaders(f)
	}
}

// addMessage adds the fields of a message of any type.
func (p *parser) addMessage(d decoded) {
	if d.chosen.Message() == nil {
		p.addProto(place{changed: func() {}}, d.envelope, d.chosen)
		return
	}
	m := d.envelope.Mutable(d.chosen).Message()
	at := place{changed: func() {
		if r, ok := m.Interface().(*wirepb.ProbeReply); ok && p.sign {
			r.Signature = p.signProbeReply(r)
		}
		if r, ok := m.Interface().(*messagepb.Manifest); ok && p.sign && len(r.Origin) > 0 {
			r.Signature = p.signManifest(r)
		}
	}}
	for i := range m.Descriptor().Fields().Len() {
		p.addProto(at, m, m.Descriptor().Fields().Get(i))
	}
}

func (p *parser) signManifest(m *messagepb.Manifest) []byte {
	head := message.Manifest{First: m.First, Bytes: int(m.Size)}
	s := p.key.Sign(block.DomainManifest, p.network, append(head.SignedBytes(), m.Digests...))
	return s[:]
}

func (p *parser) signProbeReply(r *wirepb.ProbeReply) []byte {
	unsigned := wire.ProbeReply{Instance: r.Instance, Started: timeOf(r.Started), Rival: r.Rival}
	s := p.key.Sign(wire.DomainProbeReply, p.network, unsigned.SignedBytes())
	return s[:]
}

func (p *parser) addProto(at place, m protoreflect.Message, f protoreflect.FieldDescriptor) {
	if !f.IsList() {
		p.addValue(at, nameOf(f), m.Get(f).Interface(), func(v any) { m.Set(f, protoreflect.ValueOf(v)) })
		return
	}
	list := m.Mutable(f).List()
	for i := range list.Len() {
		p.addValue(at, fmt.Sprintf("%s[%d]", nameOf(f), i), list.Get(i).Interface(), func(v any) { list.Set(i, protoreflect.ValueOf(v)) })
	}
}

// addValue adds a protobuf scalar.
func (p *parser) addValue(at place, name string, value any, set func(any)) {
	v := reflect.New(reflect.TypeOf(value)).Elem()
	v.Set(reflect.ValueOf(value))
	p.addReflected(place{at.prefix, at.depth, func() {
		set(v.Interface())
		at.changed()
	}}, name, v)
}

// addStruct adds the exported fields of a Go struct.
func (p *parser) addStruct(at place, v reflect.Value) {
	for f, value := range v.Fields() {
		if f.IsExported() {
			p.addReflected(at, f.Name, value)
		}
	}
}

func (p *parser) addReflected(at place, name string, v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		p.addNumber(at, name, 1, map[bool]uint64{true: 1}[v.Bool()], func(n uint64) { v.SetBool(n != 0) })
	case v.CanUint():
		p.addNumber(at, name, v.Type().Bits(), v.Uint(), v.SetUint)
	case v.CanInt():
		p.addNumber(at, name, v.Type().Bits(), uint64(v.Int()), func(n uint64) { v.SetInt(int64(n)) })
	case kind == reflect.Float64:
		p.addNumber(at, name, 64, math.Float64bits(v.Float()), func(n uint64) { v.SetFloat(math.Float64frombits(n)) })
	case kind == reflect.String:
		p.addBytes(at, name, []byte(v.String()), func(b []byte) { v.SetString(string(b)) })
	case kind == reflect.Array:
		p.addBytes(at, name, bytes.Clone(v.Bytes()), func(b []byte) { clear(v.Bytes()[copy(v.Bytes(), b):]) })
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		p.addBytes(at, name, v.Bytes(), v.SetBytes)
	case kind == reflect.Slice:
		p.addList(at, name, v)
	case kind == reflect.Struct && v.CanAddr() && v.Type().Field(0).IsExported():
		p.addStruct(at, v)
	default:
		panic(fmt.Sprintf("the generator cannot vary %s%s, which is a %s", at.prefix, name, v.Type()))
	}
}

// addList adds the first and the last element of a list, and its length. A longer list repeats the last element.
func (p *parser) addList(at place, name string, v reflect.Value) {
	if v.Len() == 0 {
		return
	}
	last := v.Index(v.Len() - 1)
	p.addNumber(at, name+".length", 7, uint64(v.Len()), func(n uint64) {
		for v.Len() < int(n) {
			v.Set(reflect.Append(v, last))
		}
		v.SetLen(int(n))
	})
	p.addReflected(at, name, v.Index(0))
	if v.Len() > 1 {
		p.addReflected(at, name, last)
	}
}

// addHeaders adds the signed headers in a byte string, which begin with their version and the network's ID. That finds them in
// announcements, evidence, blocks, snapshots and Raft's entries alike.
func (p *parser) addHeaders(f field) {
	start := append([]byte{block.HeaderVersion3}, p.network[:]...)
	data := f.bytes
	for n, offset := range slices.Compact([]int{bytes.Index(data, start), bytes.LastIndex(data, start)}) {
		if offset < 0 {
			return
		}
		h, rest, err := block.DecodeSignedHeaderPrefix(data[offset:])
		if err != nil {
			continue
		}
		p.addStruct(place{[]string{"header.", "last header."}[n], f.depth + 1, func() {
			if p.sign && p.forge {
				h.Producer = p.key.Public()
				h = p.key.SignHeader(h.Header)
			}
			f.setBytes(slices.Concat(data[:offset], h.Bytes(), rest))
		}}, reflect.ValueOf(&h).Elem())
	}
}

func (p *parser) addFirstTx(f field) {
	tx, rest, err := block.DecodeTxPrefix(f.bytes)
	if err != nil {
		return
	}
	fields := tx.TxFields
	p.addStruct(place{"tx.", f.depth + 1, func() {
		changed := fields.WithSignature(tx.Signature)
		if p.sign {
			changed = p.key.SignTx(p.network, fields)
		}
		f.setBytes(slices.Concat(changed.Bytes(), rest))
	}}, reflect.ValueOf(&fields).Elem())
}

func (p *parser) addFirstRecord(f field) {
	size, n := binary.Uvarint(f.bytes)
	if n <= 0 || size > uint64(len(f.bytes)-n) {
		return
	}
	r, err := membership.DecodeRecord(f.bytes[n : n+int(size)])
	if err != nil {
		return
	}
	p.addStruct(place{"record.", f.depth + 1, func() {
		if p.sign {
			r.Owner = p.key.Public()
			r.Signature = p.key.Sign(block.DomainRecord, p.network, r.Content())
		}
		raw := r.Bytes()
		f.setBytes(slices.Concat(binary.AppendUvarint(nil, uint64(len(raw))), raw, f.bytes[n+int(size):]))
	}}, reflect.ValueOf(&r).Elem())
}

func (p *parser) addFirstTagSet(f field) {
	size, n := binary.Uvarint(f.bytes)
	if n <= 0 || size > uint64(len(f.bytes)-n) {
		return
	}
	s, err := membership.DecodeTagSet(f.bytes[n : n+int(size)])
	if err != nil {
		return
	}
	p.addStruct(place{"tag set.", f.depth + 1, func() {
		if p.sign {
			s.Owner = p.key.Public()
			s.Signature = p.key.Sign(block.DomainTags, p.network, s.Content())
		}
		raw := s.Bytes()
		f.setBytes(slices.Concat(binary.AppendUvarint(nil, uint64(len(raw))), raw, f.bytes[n+int(size):]))
	}}, reflect.ValueOf(s).Elem())
}
