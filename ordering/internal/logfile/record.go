package logfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"grapevine/block"
	"grapevine/internal/text/errkind"
)

// The sizes in a log file, which docs/spec/storage.md describes.
const (
	sector     = 512
	headSize   = 44
	recordHead = 24
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	zeros      [sector]byte
)

// head is the header of a log file.
type head struct {
	magic   string
	network block.ID
	seed    uint32
}

func (h head) bytes() []byte {
	b := append(make([]byte, 0, sector), h.magic...)
	b = append(b, h.network[:]...)
	b = binary.BigEndian.AppendUint32(b, h.seed)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return b[:sector]
}

// wasWrittenAs reports whether the checksum of a head fits a magic. Another one in its place is then damage.
func wasWrittenAs(raw []byte, magic string) bool {
	if len(raw) < headSize {
		return false
	}
	original := append([]byte(magic), raw[len(magic):headSize-4]...)
	return crc32.Checksum(original, castagnoli) == binary.BigEndian.Uint32(raw[headSize-4:])
}

func decodeHead(raw []byte, magic string) (head, error) {
	if err := errkind.CheckMagic(raw, magic); err != nil && !wasWrittenAs(raw, magic) {
		return head{}, err
	}

	switch {
	case len(raw) < sector:
		return head{}, fmt.Errorf("it has %d bytes, want at least %d", len(raw), sector)
	case crc32.Checksum(raw[:headSize-4], castagnoli) != binary.BigEndian.Uint32(raw[headSize-4:]):
		if string(raw[:3]) != magic[:3] { // the reader of the other protocol may find a later version
			return head{}, fmt.Errorf("its head is %w, or has %w", ErrDamaged, ErrOtherMagic)
		}
		return head{}, fmt.Errorf("its head is %w", ErrDamaged)
	case string(raw[:4]) != magic:
		return head{}, fmt.Errorf("%w: it begins with %q: this software reads %q", ErrOtherMagic, raw[:4], magic)
	case !bytes.Equal(raw[headSize:sector], zeros[headSize:]):
		return head{}, fmt.Errorf("its head is %w", ErrDamaged)
	}
	return head{magic: magic, network: block.ID(raw[4:36]), seed: binary.BigEndian.Uint32(raw[36:])}, nil
}

// padded returns the size of a record in the file. The argument is the size of its content.
func padded(content int) int { return (recordHead + content + sector - 1) / sector * sector }

// zeroSectors returns the number of sectors that contain only zeros.
func zeroSectors(b []byte) (n uint32) {
	for ; len(b) >= sector; b = b[sector:] {
		if bytes.Equal(b[:sector], zeros[:]) {
			n++
		}
	}
	return n
}

// Content is the content of a record. It is never empty.
type Content interface {
	// Size returns an upper bound for the size of the encoding.
	Size() int
	// AppendTo appends the encoding.
	AppendTo([]byte) []byte
}

// record returns an encoded record.
func (h head) record(number uint64, c Content) []byte {
	r := c.AppendTo(make([]byte, recordHead, padded(c.Size())))
	content := len(r) - recordHead
	r = r[:padded(content)]
	binary.BigEndian.PutUint32(r, uint32(content))
	binary.BigEndian.PutUint32(r[4:], zeroSectors(r)) // never the first sector, which has the size
	binary.BigEndian.PutUint64(r[8:], number)
	binary.BigEndian.PutUint32(r[16:], crc32.Update(h.seed, castagnoli, r[recordHead:]))
	binary.BigEndian.PutUint32(r[20:], crc32.Update(h.seed, castagnoli, r[:20]))
	return r
}
