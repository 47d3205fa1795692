// Package results stores what an application has returned for each block: the hash of its state, and the results of the transactions.
//
// This package is for contributors.
//
// The store is for the node. It is a directory of segments, which docs/spec/storage.md describes. Each record is synced before
// the next one is written, so only the last one can be torn.
package results

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"grapevine/app"
	"grapevine/block"
)

// Record is what the execution of one block has produced. It is immutable.
type Record struct {
	Height uint64
	Block  block.ID
	Hash   []byte
	// Adopted means that the node has not seen this execution, and so knows no results.
	Adopted bool
	// Details is app.Outcome.Details.
	Details []byte

	version byte    // the lowest version of a segment that can have this record
	entries []entry // by ascending index
	raw     []byte  // its first frameSize bytes belong to Store.Put
}

// entry is where a record has the result of a transaction.
type entry struct{ index, offset uint32 }

// Result is the result of a transaction, within the limits of package app.
type Result struct {
	app.Result
	Truncated bool
}

const (
	frameSize = 8                      // size and checksum
	headSize  = frameSize + 8 + 32 + 2 // up to the hash

	// MaxBlockDetails limits the details of a block and of its results together, in bytes. A record omits those that exceed it.
	MaxBlockDetails = 32 << 20
)

// The bits of the flags of a record and of an entry. Version 1 has only the first.
const (
	isAdopted, isTruncated = 1, 1
	hasDetails             = 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// NewRecord returns the record of an executed block. The outcome has no results, or one for each payload of the block.
func NewRecord(b *block.Block, o app.Outcome) *Record {
	detailRoom := MaxBlockDetails
	fitting := func(details []byte) []byte {
		if len(details) > detailRoom {
			return nil
		}
		detailRoom -= len(details)
		return details
	}
	raw := appendHead(b.Height, b.ID(), false, o.Hash, fitting(o.Details))
	var entries []entry
	room, rest := app.MaxBlockResults, o.Results
	for i := 0; len(rest) > 0; i++ {
		if b.Txs[i].Kind != block.KindPayload {
			continue
		}
		r := rest[0]
		if r.Details = fitting(r.Details); r.Code != 0 || r.Log != "" || len(r.Data) > 0 || len(r.Details) > 0 {
			bounded := Bound(r, room)
			room -= len(bounded.Log) + len(bounded.Data)
			entries = append(entries, entry{uint32(i), uint32(len(raw))})
			raw = appendEntry(raw, i, bounded)
		}
		rest = rest[1:]
	}
	return newRecord(raw, entries, detailRoom < MaxBlockDetails)
}

// AdoptedRecord returns the record of a state whose execution the node has not seen.
func AdoptedRecord(height uint64, id block.ID, hash []byte) *Record {
	return newRecord(appendHead(height, id, true, hash, nil), nil, false)
}

// Bound applies the limits of package app to a result, whose log and data may take room bytes together. The log becomes valid UTF-8.
func Bound(r app.Result, room int) Result {
	out := Result{Result: r}
	if len(r.Data) > min(app.MaxData, room) {
		out.Data, out.Truncated = nil, true
	}
	out.Log = strings.ToValidUTF8(r.Log, "?")
	if n := min(app.MaxLog, room-len(out.Data)); len(out.Log) > n {
		for !utf8.RuneStart(out.Log[n]) {
			n--
		}
		out.Log, out.Truncated = out.Log[:n], true
	}
	return out
}

// Result returns the result of the transaction at an index of the block. Its data and details must not be modified.
func (r *Record) Result(index int) Result {
	i, found := slices.BinarySearchFunc(r.entries, uint32(index), func(e entry, index uint32) int { return cmp.Compare(e.index, index) })
	if !found {
		return Result{}
	}
	d := decoder{rest: r.raw[r.entries[i].offset:]}
	d.number()
	result, log := d.result()
	result.Log = string(log)
	return result
}

// Size returns the size of the record's encoding.
func (r *Record) Size() int { return len(r.raw) }

func appendHead(height uint64, id block.ID, adopted bool, hash, details []byte) []byte {
	raw := binary.BigEndian.AppendUint64(make([]byte, frameSize, headSize+len(hash)), height)
	raw = append(append(raw, id[:]...), flags(adopted, details), byte(len(hash)))
	return appendDetails(append(raw, hash...), details)
}

func appendEntry(raw []byte, index int, r Result) []byte {
	raw = binary.AppendUvarint(raw, uint64(index))
	raw = append(binary.AppendUvarint(raw, uint64(r.Code)), flags(r.Truncated, r.Details))
	raw = append(binary.AppendUvarint(raw, uint64(len(r.Log))), r.Log...)
	return appendDetails(append(binary.AppendUvarint(raw, uint64(len(r.Data))), r.Data...), r.Details)
}

func appendDetails(raw, details []byte) []byte {
	if len(details) == 0 {
		return raw
	}
	return append(binary.AppendUvarint(raw, uint64(len(details))), details...)
}

// flags returns the flags of a record or of an entry.
func flags(first bool, details []byte) (bits byte) {
	if first {
		bits = 1
	}
	if len(details) > 0 {
		bits |= hasDetails
	}
	return bits
}

// frame fills in the size and the checksum of a record.
func frame(raw []byte, seed uint32) []byte {
	binary.BigEndian.PutUint32(raw, uint32(len(raw)-frameSize))
	binary.BigEndian.PutUint32(raw[4:], crc32.Update(seed, castagnoli, raw[frameSize:]))
	return raw
}

// newRecord returns the record with a valid encoding.
func newRecord(raw []byte, entries []entry, detailed bool) *Record {
	end := headSize + int(raw[headSize-1])
	r := &Record{
		Height: binary.BigEndian.Uint64(raw[frameSize:]), Block: block.ID(raw[frameSize+8:]), Adopted: raw[headSize-2]&isAdopted != 0,
		Hash: raw[headSize:end:end], version: 1, entries: entries, raw: raw,
	}
	if detailed {
		r.Details, r.version = (&decoder{rest: raw[end:]}).details(uint32(raw[headSize-2])), 2
	}
	return r
}

// decodeRecord decodes the record at the start of raw. It returns nil if there is no valid one.
func decodeRecord(raw []byte, seed uint32) *Record {
	if len(raw) < headSize {
		return nil
	}
	size := frameSize + uint64(binary.BigEndian.Uint32(raw))
	hashEnd := headSize + int(raw[headSize-1])
	if size > uint64(len(raw)) || size < uint64(hashEnd) || raw[headSize-1] > app.MaxHash {
		return nil
	}
	raw = raw[:size:size]
	if crc32.Update(seed, castagnoli, raw[frameSize:]) != binary.BigEndian.Uint32(raw[4:]) {
		return nil
	}
	var entries []entry
	d := decoder{rest: raw[hashEnd:]}
	if d.details(uint32(raw[headSize-2])); d.failed {
		return nil
	}
	for len(d.rest) > 0 {
		e := entry{offset: uint32(len(raw) - len(d.rest))}
		e.index = d.number()
		d.result()
		if d.failed || len(entries) > 0 && e.index <= entries[len(entries)-1].index {
			return nil
		}
		entries = append(entries, e)
	}
	return newRecord(raw, entries, d.detailed)
}

// decoder reads the fields of entries.
type decoder struct {
	rest     []byte
	failed   bool
	detailed bool // it has read details
}

func (d *decoder) number() uint32 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || v > math.MaxUint32 || n > 1 && d.rest[n-1] == 0 {
		d.failed = true
		return 0
	}
	d.rest = d.rest[n:]
	return uint32(v)
}

func (d *decoder) bytes() (b []byte) {
	n := uint64(d.number())
	if d.failed = d.failed || n > uint64(len(d.rest)); d.failed || n == 0 {
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}

// details checks flags, and reads the details if they announce any.
func (d *decoder) details(flags uint32) (b []byte) {
	if flags&hasDetails != 0 {
		b, d.detailed = d.bytes(), true
	}
	d.failed = d.failed || flags > isTruncated|hasDetails || flags&hasDetails != 0 && b == nil
	return b
}

// result reads the rest of an entry after its index. It returns the log separately, which saves a copy.
func (d *decoder) result() (r Result, log []byte) {
	r.Code = d.number()
	flags := d.number()
	log, r.Data = d.bytes(), d.bytes()
	r.Details, r.Truncated = d.details(flags), flags&isTruncated != 0
	return r, log
}
