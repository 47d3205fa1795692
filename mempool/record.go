package mempool

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"time"

	"grapevine/block"
	"grapevine/internal/text/errkind"
)

// A segment file has a head and any number of records: see docs/spec/storage.md.
const (
	headSize       = 60
	recordOverhead = 16
	// maxRecord is the maximum of the field length. It is twice the maximum size of a transaction
	// in any network.
	maxRecord = 2 << 20
	// batchEnd is the mark in the length of a batch's last record: the three highest bits. With
	// three bits, the mark can be recognized even if one of them is damaged.
	batchEnd = 7 << 29
)

const (
	journalMagic = "GVJ\x03"
	magicV2      = "GVJ\x02"
	magicV1      = "GVJ\x01"
)

// seed is the initial value of a segment's checksums. The seed is random and secret, so that no client can create a
// transaction with a valid record in its payload.
type seed uint32

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errTorn is returned for a truncated or damaged record. At the end of the last segment, the cause is
// a write that a crash has interrupted. Anywhere else, the disk has damaged the file.
var errTorn = errors.New("cut off or damaged")

// head is the header of a segment.
type head struct {
	genesis      block.ID
	number, base uint64
	seed         seed // zero in versions 1 and 2
}

func (h head) bytes() []byte {
	b := append(make([]byte, 0, headSize), journalMagic...)
	b = append(b, h.genesis[:]...)
	b = binary.BigEndian.AppendUint64(b, h.number)
	b = binary.BigEndian.AppendUint64(b, h.base)
	b = binary.BigEndian.AppendUint32(b, uint32(h.seed))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func readHead(r io.Reader) (head, error) {
	b := make([]byte, headSize)
	if _, err := io.ReadFull(r, b[:4]); err != nil {
		return head{}, fmt.Errorf("head: %w", atEnd(err))
	}
	if err := errkind.CheckMagic(b, journalMagic); err != nil {
		return head{}, err
	}
	magic := string(b[:4])
	hasSeed := magic != magicV2 && magic != magicV1
	if !hasSeed {
		b = b[:headSize-4]
	}
	if _, err := io.ReadFull(r, b[4:]); err != nil {
		return head{}, fmt.Errorf("head: %w", atEnd(err))
	}
	end := len(b) - 4
	if binary.BigEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return head{}, fmt.Errorf("head: %w", errTorn)
	}
	if hasSeed && magic != journalMagic {
		return head{}, fmt.Errorf("head begins with %q: this software reads %q to %q", magic, magicV1, journalMagic)
	}
	h := head{genesis: block.ID(b[4:36]), number: binary.BigEndian.Uint64(b[36:]), base: binary.BigEndian.Uint64(b[44:])}
	if hasSeed {
		h.seed = seed(binary.BigEndian.Uint32(b[52:]))
		if h.seed == 0 {
			return head{}, fmt.Errorf("head without a seed: %w", errTorn)
		}
	}
	if h.base > h.number {
		return head{}, fmt.Errorf("head of segment %d gives %d as the lowest current segment", h.number, h.base)
	}
	return h, nil
}

// record is a journalled transaction.
type record struct {
	tx  *block.Tx
	at  time.Time // when the transaction was received
	end bool      // the record is the last one of its batch
}

// recordSize returns the size of a transaction's record.
func recordSize(t *block.Tx) int64 { return int64(recordOverhead + t.Size()) }

// appendRecord appends an encoded record to b. The argument at is when the transaction was received.
func (s seed) appendRecord(b []byte, t *block.Tx, at time.Time) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint32(b, uint32(8+t.Size()))
	b = append(b, 0, 0, 0, 0) // the checksum, which is set below
	b = binary.BigEndian.AppendUint64(b, uint64(at.UnixNano()))
	b = append(b, t.Bytes()...)
	binary.BigEndian.PutUint32(b[start+4:], s.sum(b[start:]))
	return b
}

// endBatch marks the last record of an encoded batch. The record begins at offset start.
func (s seed) endBatch(b []byte, start int) {
	binary.BigEndian.PutUint32(b[start:], binary.BigEndian.Uint32(b[start:])|batchEnd)
	binary.BigEndian.PutUint32(b[start+4:], s.sum(b[start:]))
}

// endsBatch reports whether a length has the mark batchEnd. Two of the three bits suffice, since a bit may be damaged.
func endsBatch(length uint32) bool { return bits.OnesCount32(length&batchEnd) >= 2 }

// isValidLength reports whether the field length of a record may be valid: the mark batchEnd is complete or missing, and the
// rest is between the minimum size of a record's content and the given maximum.
func isValidLength(length uint32, maximum int) bool {
	mark, n := length&batchEnd, int(length&^batchEnd)
	return (mark == 0 || mark == batchEnd) && n >= 8+block.TxOverhead && n <= maximum
}

// sum returns the checksum of an encoded record. It does not include the field of the checksum itself.
func (s seed) sum(b []byte) uint32 {
	return crc32.Update(crc32.Update(uint32(s), castagnoli, b[:4]), castagnoli, b[8:])
}

// readRecord reads the next record, and also returns its size. It returns io.EOF at the end of the
// file, and errTorn for a truncated or damaged record.
func (s seed) readRecord(r *bufio.Reader) (record, int, error) {
	var h [8]byte // length and checksum
	_, err := io.ReadFull(r, h[:])
	if errors.Is(err, io.EOF) { // the end of the file, and not an incomplete record
		return record{}, 0, io.EOF
	}
	if err != nil {
		return record{}, 0, atEnd(err)
	}
	length := binary.BigEndian.Uint32(h[:])
	if !isValidLength(length, maxRecord) {
		return record{}, 0, errTorn
	}
	b := make([]byte, 8+int(length&^batchEnd))
	copy(b, h[:])
	if _, err := io.ReadFull(r, b[8:]); err != nil {
		return record{}, 0, atEnd(err)
	}
	if s.sum(b) != binary.BigEndian.Uint32(h[4:]) {
		return record{}, 0, errTorn
	}
	t, err := block.DecodeTx(b[recordOverhead:])
	if err != nil {
		return record{}, 0, err
	}
	return record{tx: t, at: time.Unix(0, int64(binary.BigEndian.Uint64(b[8:]))), end: endsBatch(length)}, len(b), nil
}

// acknowledged reports whether a damaged record may have been acknowledged. The argument tail is the rest of the last
// segment, beginning with this record. If tail contains a record of a later batch, the batch of the damaged record was
// synced, and so may have been acknowledged. Valid records of the same batch prove nothing, since a disk may write the parts
// of a batch in any order.
func (s seed) acknowledged(tail []byte) bool {
	batchEnded := len(tail) >= 4 && endsBatch(binary.BigEndian.Uint32(tail))
	for at := 1; at+recordOverhead+block.TxOverhead <= len(tail); {
		length := binary.BigEndian.Uint32(tail[at:])
		size := 8 + int(length&^batchEnd)
		isRecord := isValidLength(length, len(tail)-at-8) && s.sum(tail[at:at+size]) == binary.BigEndian.Uint32(tail[at+4:])
		if !isRecord {
			at++
			continue
		}
		if batchEnded {
			return true
		}
		batchEnded = endsBatch(length)
		at += size
	}
	return false
}

// atEnd converts the errors that io.ReadFull returns at the end of a file to errTorn.
func atEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errTorn
	}
	return err
}
