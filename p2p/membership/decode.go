package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// reader decodes packed lists. It stores the first error, after which all methods return zero values.
type reader struct {
	b   []byte
	err error
}

var errTruncated = errors.New("truncated")

// more reports whether more bytes remain, and no error has occurred.
func (r *reader) more() bool { return r.err == nil && len(r.b) > 0 }

// bytes returns the next n bytes.
func (r *reader) bytes(n uint64) []byte {
	if r.err == nil && uint64(len(r.b)) < n {
		r.err = errTruncated
	}
	if r.err != nil {
		return nil
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

// number decodes a big-endian number of the given size in bytes.
func (r *reader) number(size uint64) (n uint64) {
	for _, b := range r.bytes(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// uvarint decodes a varint. It refuses all encodings except the shortest one.
func (r *reader) uvarint() uint64 {
	if r.err != nil {
		return 0
	}
	v, n := binary.Uvarint(r.b)
	isPadded := n > 1 && r.b[n-1] == 0
	if n <= 0 || isPadded {
		r.err = errors.New("not a number in its shortest form")
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) salt() Salt { return Salt(r.number(saltBytes)) }

func (r *reader) name() uint32 { return uint32(r.number(nameSize)) }

var errOrder = errors.New("names out of order")

func decodeEntries(b []byte) (salt Salt, out []DigestEntry, err error) {
	r := reader{b: b}
	salt = r.salt()
	for r.more() {
		k := DigestEntry{r.name(), r.uvarint(), uint16(r.number(fingerprintSize))}
		if n := len(out); n > 0 && k.Owner <= out[n-1].Owner {
			return 0, nil, errOrder
		}
		out = append(out, k)
	}
	return salt, out, r.err
}

func decodeMarks(b []byte) (out []Mark, err error) {
	for r := (reader{b: b}); r.more(); {
		m := Mark{Owner: r.number(prefixSize), Chain: uint16(r.number(chainPrefixSize))}
		index := r.uvarint()
		switch n := len(out); {
		case r.err != nil:
			return nil, r.err
		case index > chainLength:
			return nil, fmt.Errorf("heartbeat %d, want at most %d", index, chainLength)
		case n > 0 && m.Owner <= out[n-1].Owner:
			return nil, errOrder
		}
		m.Index = uint32(index)
		out = append(out, m)
	}
	return out, nil
}

func decodeRequestedBeats(b []byte) (out []RequestedBeat, err error) {
	for r := (reader{b: b}); r.more(); {
		w := RequestedBeat{Owner: r.number(prefixSize)}
		index := r.uvarint()
		copy(w.Link[:], r.bytes(uint64(len(w.Link))))
		w.Age = Age(r.number(ageSize))
		switch n := len(out); {
		case r.err != nil:
			return nil, r.err
		case index == 0 || index > chainLength:
			return nil, errIndex(index)
		case n > 0 && w.Owner <= out[n-1].Owner:
			return nil, errOrder
		}
		w.Index = uint32(index)
		out = append(out, w)
	}
	return out, nil
}

func errIndex(index uint64) error {
	return fmt.Errorf("heartbeat %d, want 1 to %d", index, chainLength)
}

// decodeWant decodes the names of requested records. An empty list has no salt.
func decodeWant(b []byte) (salt Salt, out []uint32, err error) {
	if len(b) == 0 {
		return 0, nil, nil
	}
	r := reader{b: b}
	salt = r.salt()
	for again := true; again; again = r.more() { // after the salt, there must be at least one name
		name := r.name()
		if n := len(out); n > 0 && name <= out[n-1] {
			return 0, nil, errOrder
		}
		out = append(out, name)
	}
	return salt, out, r.err
}

// decodeBeats decodes heartbeats. An empty list has no salt.
func decodeBeats(b []byte) (out Beats, err error) {
	if len(b) == 0 {
		return out, nil
	}
	r := reader{b: b}
	out.Salt = r.salt()
	for again := true; again; again = r.more() { // after the salt, there must be at least one heartbeat
		x := Beat{Name: r.name()}
		index := r.uvarint()
		copy(x.Link[:], r.bytes(uint64(len(x.Link))))
		x.Age = Age(r.number(ageSize))
		switch n := len(out.List); {
		case r.err != nil:
			return Beats{}, r.err
		case index == 0 || index > chainLength:
			return Beats{}, errIndex(index)
		case n > 0 && x.Name <= out.List[n-1].Name:
			return Beats{}, errOrder
		}
		x.Index = uint32(index)
		out.List = append(out.List, x)
	}
	return out, nil
}

func decodeRecords(b []byte) ([]*Record, error) {
	var out []*Record
	r := reader{b: b}
	for r.more() {
		raw := r.bytes(r.uvarint())
		if r.err != nil {
			break
		}
		rec, err := DecodeRecord(raw)
		if err != nil {
			return nil, err
		}
		out = append(out, &rec)
	}
	return out, r.err
}
