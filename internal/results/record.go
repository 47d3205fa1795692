// Package results stores what an application has returned for each block: the hash of its state, and the results of the transactions.
//
// This package is for contributors.
//
// The store is for the node. It is a directory of segments, which docs/spec/storage.md describes. Each record is synced before
// the next one is written, so only the last one can be torn.
package results

import (
	"bytes"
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
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// NewRecord returns the record of an executed block. The outcome has no results, or one for each payload of the block.
func NewRecord(b *block.Block, o app.Outcome) *Record {
	raw := appendHead(b.Height, b.ID(), false, o.Hash)
	var entries []entry
	room, rest := app.MaxBlockResults, o.Results
	for i := 0; len(rest) > 0; i++ {
		if b.Txs[i].Kind != block.KindPayload {
			continue
		}
		if r := rest[0]; r.Code != 0 || r.Log != "" || len(r.Data) > 0 {
			bounded := Bound(r, room)
			room -= len(bounded.Log) + len(bounded.Data)
			entries = append(entries, entry{uint32(i), uint32(len(raw))})
			raw = appendEntry(raw, i, bounded)
		}
		rest = rest[1:]
	}
	return newRecord(raw, entries)
}

// AdoptedRecord returns the record of a state whose execution the node has not seen.
func AdoptedRecord(height uint64, id block.ID, hash []byte) *Record {
	return newRecord(appendHead(height, id, true, hash), nil)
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

// Result returns the result of the transaction at an index of the block. Its data must not be modified.
func (r *Record) Result(index int) Result {
	i, found := slices.BinarySearchFunc(r.entries, uint32(index), func(e entry, index uint32) int { return cmp.Compare(e.index, index) })
	if !found {
		return Result{}
	}
	d := decoder{rest: r.raw[r.entries[i].offset:]}
	d.number()
	code, truncated, log, data := d.result()
	return Result{app.Result{Code: code, Log: string(log), Data: data}, truncated}
}

// Equal reports whether two records have the same content.
func (r *Record) Equal(other *Record) bool {
	return bytes.Equal(r.raw[frameSize:], other.raw[frameSize:])
}

// Size returns the size of the record's encoding.
func (r *Record) Size() int { return len(r.raw) }

func appendHead(height uint64, id block.ID, adopted bool, hash []byte) []byte {
	raw := binary.BigEndian.AppendUint64(make([]byte, frameSize, headSize+len(hash)), height)
	raw = append(append(raw, id[:]...), flag(adopted), byte(len(hash)))
	return append(raw, hash...)
}

func appendEntry(raw []byte, index int, r Result) []byte {
	raw = binary.AppendUvarint(raw, uint64(index))
	raw = append(binary.AppendUvarint(raw, uint64(r.Code)), flag(r.Truncated))
	raw = append(binary.AppendUvarint(raw, uint64(len(r.Log))), r.Log...)
	return append(binary.AppendUvarint(raw, uint64(len(r.Data))), r.Data...)
}

func flag(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// frame fills in the size and the checksum of a record.
func frame(raw []byte, seed uint32) []byte {
	binary.BigEndian.PutUint32(raw, uint32(len(raw)-frameSize))
	binary.BigEndian.PutUint32(raw[4:], crc32.Update(seed, castagnoli, raw[frameSize:]))
	return raw
}

// newRecord returns the record with a valid encoding.
func newRecord(raw []byte, entries []entry) *Record {
	end := headSize + int(raw[headSize-1])
	return &Record{
		Height: binary.BigEndian.Uint64(raw[frameSize:]), Block: block.ID(raw[frameSize+8:]), Adopted: raw[headSize-2] == 1,
		Hash: raw[headSize:end:end], entries: entries, raw: raw,
	}
}

// decodeRecord decodes the record at the start of raw. It returns nil if there is no valid one.
func decodeRecord(raw []byte, seed uint32) *Record {
	if len(raw) < headSize {
		return nil
	}
	size := frameSize + uint64(binary.BigEndian.Uint32(raw))
	hashEnd := headSize + int(raw[headSize-1])
	if size > uint64(len(raw)) || size < uint64(hashEnd) || raw[headSize-2] > 1 || raw[headSize-1] > app.MaxHash {
		return nil
	}
	raw = raw[:size:size]
	if crc32.Update(seed, castagnoli, raw[frameSize:]) != binary.BigEndian.Uint32(raw[4:]) {
		return nil
	}
	var entries []entry
	for d := (decoder{rest: raw[hashEnd:]}); len(d.rest) > 0; {
		e := entry{offset: uint32(len(raw) - len(d.rest))}
		e.index = d.number()
		d.result()
		if d.failed || len(entries) > 0 && e.index <= entries[len(entries)-1].index {
			return nil
		}
		entries = append(entries, e)
	}
	return newRecord(raw, entries)
}

// decoder reads the fields of entries.
type decoder struct {
	rest   []byte
	failed bool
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

// result reads the rest of an entry after its index.
func (d *decoder) result() (code uint32, truncated bool, log, data []byte) {
	code = d.number()
	isTruncated := d.number()
	d.failed = d.failed || isTruncated > 1
	log = d.bytes()
	return code, isTruncated == 1, log, d.bytes()
}
