package logfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

var (
	// ErrDamaged means that synced bytes have changed.
	ErrDamaged = errors.New("damaged")
	// errTorn means that a crash has interrupted the write of a record.
	errTorn = errors.New("torn write")
)

// recordAt returns the content of the record at the start of raw, and its size in the file.
func (h head) recordAt(raw []byte, number uint64) (content []byte, size int, err error) {
	if len(raw) < recordHead || zeroSectors(raw[:min(sector, len(raw))]) > 0 {
		return nil, 0, errTorn
	}
	if !h.isRecord(raw) || binary.BigEndian.Uint64(raw[8:]) != number {
		return nil, 0, ErrDamaged
	}
	n := int(binary.BigEndian.Uint32(raw))
	if size = padded(n); size > len(raw) {
		return nil, 0, errTorn
	}
	raw = raw[:size]
	if crc32.Update(h.seed, castagnoli, raw[recordHead:]) != binary.BigEndian.Uint32(raw[16:]) {
		if zeroSectors(raw) > binary.BigEndian.Uint32(raw[4:]) {
			return nil, 0, errTorn
		}
		return nil, 0, ErrDamaged
	}
	return raw[recordHead : recordHead+n], size, nil
}

// isRecord reports whether raw begins with the valid head of a record. Raw must have at least recordHead bytes.
func (h head) isRecord(raw []byte) bool {
	return crc32.Update(h.seed, castagnoli, raw[:20]) == binary.BigEndian.Uint32(raw[20:])
}

// isLast reports whether no record follows a torn one. Otherwise the torn one had been synced, and is damaged: each write
// begins after the one before has been synced. The seed keeps blocks from containing valid records.
func (h head) isLast(raw []byte) bool {
	for at := sector; at+recordHead <= len(raw); at += sector {
		if h.isRecord(raw[at:]) {
			return false
		}
	}
	return true
}

// Parse calls apply with the content of each record of a log file. The last record may be torn: then it is left out. The result cannot be
// written until Path has been set.
func Parse(raw []byte, magic string, apply func(content []byte) error) (*File, error) {
	h, err := decodeHead(raw, magic)
	if err != nil {
		return nil, err
	}
	f := &File{head: h, Growth: maxGrowth}
	for at, number := sector, uint64(1); at < len(raw) || number == 1; number++ {
		content, size, err := h.recordAt(raw[min(at, len(raw)):], number)
		if errors.Is(err, errTorn) {
			if number > 1 && h.isLast(raw[at:]) { // the first one was synced before the file got its name
				if rest := raw[at:]; int(zeroSectors(rest))*sector < len(rest) { // otherwise it is the reserve
					f.Torn = len(rest)
				}
				break
			}
			err = ErrDamaged
		}
		if err == nil {
			err = apply(content)
		}
		if err != nil {
			return nil, fmt.Errorf("record %d at byte %d: %w", number, at, err)
		}
		at += size
	}
	return f, nil
}
