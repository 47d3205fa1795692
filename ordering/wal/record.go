package wal

import (
	"encoding/binary"
	"fmt"

	"grapevine/block"
	"grapevine/ordering/raft"
)

// docs/spec/storage.md describes the file. The content of a record is a raft.Persist and blocks. The first record has the whole
// state. Each later record has the changes: see raft.State.With.
const (
	magic     = "GVR\x01"
	stateSize = 181

	flagOutside = 1
	flagFrozen  = 2
)

// update is the content of a record.
type update struct {
	raft.Persist
	blocks []*block.Block
}

// Size implements logfile.Content.
func (u update) Size() int {
	size := stateSize + len(u.Update.Entries)*(8+block.SignedHeaderSize)
	for _, b := range u.blocks {
		size += 4 + b.Size() + int(b.BodySize)
	}
	return size
}

// AppendTo implements logfile.Content.
func (u update) AppendTo(b []byte) []byte {
	s := &u.Update
	flags := byte(0)
	if s.Outside {
		flags |= flagOutside
	}
	if s.Frozen {
		flags |= flagFrozen
	}
	b = append(b, flags)
	b = binary.BigEndian.AppendUint64(b, s.Life)
	b = append(b, s.Group[:]...)
	for _, v := range []uint64{s.Term, s.Vote, s.Commit, s.Lock.Height} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = append(b, s.Lock.ID[:]...)
	for _, v := range []uint64{s.Base.Index, s.Base.Term, s.Base.Tip.Height} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = append(b, s.Base.Tip.ID[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(s.Base.Tip.TimeNano))
	b = binary.BigEndian.AppendUint64(b, u.Last)
	b = binary.BigEndian.AppendUint32(b, uint32(len(s.Entries)))
	for _, e := range s.Entries {
		b = binary.BigEndian.AppendUint64(b, e.Term)
		if e.Header == nil {
			b = append(b, 0)
			continue
		}
		b = append(b, e.Header.Bytes()...)
	}
	for _, blk := range u.blocks {
		b = binary.BigEndian.AppendUint32(b, uint32(blk.Size()+int(blk.BodySize)))
		b = append(b, blk.Bytes()...)
	}
	return b
}

// decodeUpdate decodes the content of a record. Its checksum is right, so that an error means another version or a fault of the
// software.
func decodeUpdate(b []byte) (u update, err error) {
	if len(b) < stateSize || b[0] > flagOutside|flagFrozen {
		return u, fmt.Errorf("%d bytes with the flags %d", len(b), b[0])
	}
	number := func(at int) uint64 { return binary.BigEndian.Uint64(b[at:]) }
	u.Last = number(169)
	u.Update = raft.State{
		Outside: b[0]&flagOutside != 0, Frozen: b[0]&flagFrozen != 0, Life: number(1), Group: block.ID(b[9:41]), Term: number(41), Vote: number(49), Commit: number(57),
		Lock: raft.Lock{Height: number(65), ID: block.ID(b[73:105])},
		Base: raft.Base{Index: number(105), Term: number(113), Tip: block.Tip{Height: number(121), ID: block.ID(b[129:161]), TimeNano: int64(number(161))}},
	}
	count := uint64(binary.BigEndian.Uint32(b[177:]))
	rest := b[stateSize:]
	for i := range count {
		if len(rest) < 9 {
			return u, fmt.Errorf("%d bytes after %d of %d entries", len(rest), i, count)
		}
		e := raft.Entry{Index: u.Last - count + i + 1, Term: binary.BigEndian.Uint64(rest)}
		if rest = rest[8:]; rest[0] == 0 {
			rest = rest[1:]
		} else {
			h, after, err := block.DecodeSignedHeaderPrefix(rest)
			if err != nil {
				return u, err
			}
			e.Header, rest = &h, after
		}
		u.Update.Entries = append(u.Update.Entries, e)
	}
	for len(rest) > 0 {
		if len(rest) < 4 || uint64(len(rest)-4) < uint64(binary.BigEndian.Uint32(rest)) {
			return u, fmt.Errorf("%d bytes of a block are too few", len(rest))
		}
		end := 4 + int(binary.BigEndian.Uint32(rest))
		blk, err := block.Decode(rest[4:end])
		if err != nil {
			return u, err
		}
		u.blocks, rest = append(u.blocks, blk), rest[end:]
	}
	return u, nil
}
