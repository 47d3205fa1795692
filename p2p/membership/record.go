package membership

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"grapevine/block"
)

// Limits of a record.
const (
	MaxRecord   = 2560 // maximum size of an encoded record, which suffices for all fields at their maximum sizes
	MaxAddrs    = 8    // maximum number of addresses
	MaxAddr     = 128  // maximum size of an address
	MaxSoftware = 64   // maximum size of Info.Software
	MaxAPI      = 128  // maximum size of Info.API
)

// ErrRecord is matched by errors about an invalid record.
var ErrRecord = errors.New("malformed member record")

// Info is the part of a record that describes the owner's current state.
type Info struct {
	Addrs    []string // multiaddrs without the peer ID, best first
	Orderer  bool     // the owner produces blocks
	Base     uint64   // lowest height in the owner's ledger
	Height   uint64   // height of the ledger's tip
	Tip      block.ID // ID of the block at the ledger's tip
	Pool     uint64   // number of transactions in the owner's pool
	PoolSize uint64   // size of these transactions in bytes
	Software string   // name and version of the software, for display
	API      string   // base URL of the owner's API, if it is public
}

// Record is all that a member publishes about itself, with one version and one signature. That member is the record's owner: it
// alone can sign the record, and others only relay it. docs/spec/membership.md specifies the encoding.
type Record struct {
	Owner       block.PublicKey // the member that the record describes
	Incarnation uint64          // grows with each start of the owner
	Version     uint64          // within the incarnation, from 1
	Left        bool            // the owner has left the network
	Anchor      anchor          // anchor of the owner's heartbeats
	Info
	LastEvent uint64  // number of the owner's last event; numbers begin at the owner's start time in milliseconds
	Events    []Event // the latest events, oldest first
	Signature block.Signature

	derived *derivedFacts // nil until facts is called
}

const (
	formatVersion   = 2
	flagsOffset     = 49
	flagOrderer     = 1
	flagLeft        = 2
	fixedSize       = 146                                                   // size of the fixed-size fields at the beginning
	eventsHeader    = 8 + 1                                                 // number of the last event, and number of events
	minRecord       = fixedSize + 3 + eventsHeader + len(block.Signature{}) // with empty software and API, and without addresses
	usualRecordSize = 320                                                   // initial capacity of the buffer for an encoded record
)

// Content returns the bytes that the signature covers.
func (r *Record) Content() []byte {
	b := make([]byte, 0, usualRecordSize)
	b = append(b, formatVersion)
	b = append(b, r.Owner[:]...)
	b = binary.BigEndian.AppendUint64(b, r.Incarnation)
	b = binary.BigEndian.AppendUint64(b, r.Version)
	flags := byte(0)
	if r.Orderer {
		flags |= flagOrderer
	}
	if r.Left {
		flags |= flagLeft
	}
	b = append(b, flags)
	b = append(b, r.Anchor[:]...)
	b = binary.BigEndian.AppendUint64(b, r.Base)
	b = binary.BigEndian.AppendUint64(b, r.Height)
	b = append(b, r.Tip[:]...)
	b = binary.BigEndian.AppendUint64(b, r.Pool)
	b = binary.BigEndian.AppendUint64(b, r.PoolSize)
	b = appendText(b, r.Software)
	b = appendText(b, r.API)
	b = append(b, byte(len(r.Addrs)))
	for _, a := range r.Addrs {
		b = appendText(b, a)
	}
	b = append(binary.BigEndian.AppendUint64(b, r.LastEvent), byte(len(r.Events)))
	for _, e := range r.Events {
		b = append(binary.BigEndian.AppendUint16(appendText(b, e.Name), uint16(len(e.Payload))), e.Payload...)
	}
	return b
}

// Bytes returns the encoded record, as it is stored and sent.
func (r *Record) Bytes() []byte { return append(r.Content(), r.Signature[:]...) }

// Check returns an error if DecodeRecord would refuse the record.
func (r *Record) Check() error {
	switch {
	case r.Version == 0:
		return fmt.Errorf("%w: version 0", ErrRecord)
	case len(r.Addrs) > MaxAddrs:
		return fmt.Errorf("%w: %d addresses, want at most %d", ErrRecord, len(r.Addrs), MaxAddrs)
	}
	if err := errors.Join(checkText("software", r.Software, MaxSoftware), checkText("API", r.API, MaxAPI)); err != nil {
		return err
	}
	for i, a := range r.Addrs {
		if a == "" {
			return fmt.Errorf("%w: address %d is empty", ErrRecord, i)
		}
		if err := checkText("address", a, MaxAddr); err != nil {
			return err
		}
	}
	return checkEvents(r.LastEvent, r.Events)
}

func checkEvents(last uint64, events []Event) error {
	if len(events) > MaxEvents || uint64(len(events)) > last {
		return fmt.Errorf("%w: %d events, but the last has number %d", ErrRecord, len(events), last)
	}
	size := 0
	for _, e := range events {
		if err := e.Check(); err != nil {
			return fmt.Errorf("%w: %w", ErrRecord, err)
		}
		size += e.size()
	}
	if size > MaxEventBytes {
		return fmt.Errorf("%w: %d bytes of events, want at most %d", ErrRecord, size, MaxEventBytes)
	}
	return nil
}

func checkText(what, s string, limit int) error {
	if len(s) > limit {
		return fmt.Errorf("%w: %s of %d bytes, want at most %d", ErrRecord, what, len(s), limit)
	}
	if !utf8.ValidString(s) {
		return fmt.Errorf("%w: %s is not UTF-8", ErrRecord, what)
	}
	return nil
}

// DecodeRecord decodes a record. It accepts exactly what Bytes encodes. The caller has to
// verify the signature.
func DecodeRecord(b []byte) (Record, error) {
	if len(b) < minRecord || len(b) > MaxRecord {
		return Record{}, fmt.Errorf("%w: %d bytes, want %d to %d", ErrRecord, len(b), minRecord, MaxRecord)
	}
	if b[0] != formatVersion {
		return Record{}, fmt.Errorf("%w: format version %d, this software reads %d", ErrRecord, b[0], formatVersion)
	}
	if b[flagsOffset]&^(flagOrderer|flagLeft) != 0 {
		return Record{}, fmt.Errorf("%w: unknown flags %#x", ErrRecord, b[flagsOffset])
	}
	r := Record{
		Owner:       block.PublicKey(b[1:33]),
		Incarnation: binary.BigEndian.Uint64(b[33:]),
		Version:     binary.BigEndian.Uint64(b[41:]),
		Left:        b[flagsOffset]&flagLeft != 0,
		Anchor:      anchor(b[50:82]),
		Info: Info{
			Orderer:  b[flagsOffset]&flagOrderer != 0,
			Base:     binary.BigEndian.Uint64(b[82:]),
			Height:   binary.BigEndian.Uint64(b[90:]),
			Tip:      block.ID(b[98:130]),
			Pool:     binary.BigEndian.Uint64(b[130:]),
			PoolSize: binary.BigEndian.Uint64(b[138:]),
		},
	}
	rest, err := r.decodeTexts(b[fixedSize:])
	if err != nil {
		return Record{}, err
	}
	if rest, err = r.decodeEvents(rest); err != nil {
		return Record{}, err
	}
	if len(rest) != len(r.Signature) {
		return Record{}, fmt.Errorf("%w: %d bytes for a signature", ErrRecord, len(rest))
	}
	r.Signature = block.Signature(rest)
	return r, r.Check()
}

func (r *Record) decodeTexts(b []byte) (rest []byte, err error) {
	if r.Software, b, err = takeText(b); err != nil {
		return nil, err
	}
	if r.API, b, err = takeText(b); err != nil {
		return nil, err
	}
	if len(b) == 0 || int(b[0]) > MaxAddrs {
		return nil, fmt.Errorf("%w: number of addresses is missing, or above %d", ErrRecord, MaxAddrs)
	}
	n := int(b[0])
	b = b[1:]
	for range n {
		var a string
		if a, b, err = takeText(b); err != nil {
			return nil, err
		}
		r.Addrs = append(r.Addrs, a)
	}
	return b, nil
}

func (r *Record) decodeEvents(b []byte) (rest []byte, err error) {
	if len(b) < eventsHeader {
		return nil, fmt.Errorf("%w: truncated", ErrRecord)
	}
	n := int(b[8])
	r.LastEvent, b = binary.BigEndian.Uint64(b), b[eventsHeader:]
	for range min(n, MaxEvents+1) { // decode one event more than the maximum, so that Check reports the error
		var e Event
		if e.Name, b, err = takeText(b); err != nil {
			return nil, err
		}
		if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
			return nil, fmt.Errorf("%w: truncated", ErrRecord)
		}
		if size := int(binary.BigEndian.Uint16(b)); size > 0 {
			e.Payload = bytes.Clone(b[2 : 2+size])
		}
		b = b[2+len(e.Payload):]
		r.Events = append(r.Events, e)
	}
	return b, nil
}

// appendText appends the length of s in one byte, and s.
func appendText(b []byte, s string) []byte { return append(append(b, byte(len(s))), s...) }

// takeText decodes a text that appendText has encoded, and returns the remaining bytes.
func takeText(b []byte) (string, []byte, error) {
	if len(b) == 0 || len(b) <= int(b[0]) {
		return "", nil, fmt.Errorf("%w: truncated", ErrRecord)
	}
	end := 1 + int(b[0])
	return string(b[1:end]), b[end:], nil
}

// derivedFacts are computed from a record when they are first needed. Only the goroutine of the core may call facts for a
// record in the core's view.
type derivedFacts struct {
	hash  block.ID // SHA-256 of the encoded record
	group uint32   // hash of the address group of the first address
	size  uint16   // size of the encoded record
}

// facts returns the derived facts of the record.
func (r *Record) facts() *derivedFacts {
	if r.derived == nil {
		raw, group := r.Bytes(), "?"
		if len(r.Addrs) > 0 {
			group = Group(r.Addrs[0])
		}
		r.derived = &derivedFacts{sha256.Sum256(raw), groupHash(group), uint16(len(raw))}
	}
	return r.derived
}

// isLater reports whether a record has a greater incarnation than another, or the same incarnation and a greater
// version.
func (r *Record) isLater(o *Record) bool {
	if r.Incarnation != o.Incarnation {
		return r.Incarnation > o.Incarnation
	}
	return r.Version > o.Version
}

// equivocates reports whether two different records have the same owner, incarnation and version.
func (r *Record) equivocates(o *Record) bool {
	return r.Owner == o.Owner && !r.isLater(o) && !o.isLater(r) && r.facts().hash != o.facts().hash
}

// supersedes reports whether a record replaces another of the same owner. If the owner has equivocated,
// all members keep the record with the greater hash.
func (r *Record) supersedes(o *Record) bool {
	return r.isLater(o) || (!o.isLater(r) && bytes.Compare(r.facts().hash[:], o.facts().hash[:]) > 0)
}
