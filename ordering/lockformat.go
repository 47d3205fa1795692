package ordering

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/internal/text/errkind"
	"grapevine/ordering/internal/logfile"
)

// A lock file has one of two formats, which docs/spec/storage.md describes. While the orderer signs blocks, it is a log of
// package logfile, since appending takes one sync, and replacing a file takes two and a rename. When the orderer starts or stops,
// it replaces the log by its last lock alone.
const (
	lockLogMagic = "GVL\x02"
	lockMagic    = "GVL\x01"
	lockOverhead = 80 + sha256.Size // the size of a lock file without a block
)

// lockState is the content of a lock file.
type lockState struct {
	genesis block.ID
	height  uint64
	id      block.ID
	block   *block.Block // nil at height 0, or after a reset
}

// bytes returns the content of a lock file of version 1.
func (s lockState) bytes() []byte { return s.AppendTo(make([]byte, 0, s.Size())) }

// Size implements logfile.Content.
func (s lockState) Size() int {
	if s.block == nil {
		return lockOverhead
	}
	return lockOverhead + s.block.SignedHeader.Size() + int(s.block.BodySize)
}

// AppendTo implements logfile.Content.
func (s lockState) AppendTo(b []byte) []byte {
	start := len(b)
	b = append(b, lockMagic...)
	b = append(b, s.genesis[:]...)
	b = binary.BigEndian.AppendUint64(b, s.height)
	b = append(b, s.id[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(s.Size()-lockOverhead))
	if s.block != nil {
		b = append(s.block.AppendTo(b), s.block.Signature[:]...)
		for _, t := range s.block.Txs {
			b = append(b, t.Bytes()...)
		}
	}
	sum := sha256.Sum256(b[start:])
	return append(b, sum[:]...)
}

// decodeLockFile decodes a lock file of either version. A record whose write was interrupted is left out: its block has not left the orderer.
func decodeLockFile(raw []byte) (lockState, error) {
	if err := errkind.CheckMagic(raw, lockLogMagic); err != nil {
		return lockState{}, err
	}
	if bytes.HasPrefix(raw, []byte(lockLogMagic)) {
		if _, err := logfile.Parse(raw, lockLogMagic, func(last []byte) error { raw = last; return nil }); err != nil {
			return lockState{}, err
		}
	}
	return decodeLock(raw)
}

// decodeLock decodes a lock of version 1.
func decodeLock(raw []byte) (lockState, error) {
	if len(raw) < lockOverhead {
		return lockState{}, fmt.Errorf("%d bytes, want at least %d", len(raw), lockOverhead)
	}
	content, sum := raw[:len(raw)-sha256.Size], raw[len(raw)-sha256.Size:]
	if want := sha256.Sum256(content); !bytes.Equal(sum, want[:]) {
		return lockState{}, errors.New("its checksum is wrong")
	}
	if string(raw[:4]) != lockMagic {
		return lockState{}, fmt.Errorf("it begins with %q: this software reads %q and %q", raw[:4], lockMagic, lockLogMagic)
	}
	s := lockState{genesis: block.ID(raw[4:36]), height: binary.BigEndian.Uint64(raw[36:]), id: block.ID(raw[44:76])}
	body := content[80:]
	if n := binary.BigEndian.Uint32(raw[76:]); uint64(n) != uint64(len(body)) {
		return lockState{}, fmt.Errorf("it has %d bytes for a block of %d bytes", len(body), n)
	}
	if s.height == 0 && s.id != s.genesis {
		return lockState{}, fmt.Errorf("at height 0 its block ID is %s, not the genesis ID", s.id.Short())
	}
	if len(body) == 0 {
		return s, nil
	}
	var err error
	if s.block, err = block.Decode(body); err != nil {
		return lockState{}, err
	}
	if s.block.Genesis != s.genesis || s.block.Height != s.height || s.block.ID() != s.id {
		return lockState{}, fmt.Errorf("its fields have height %d and block %s, but its block has height %d and ID %s", s.height, s.id.Short(), s.block.Height, s.block.ID().Short())
	}
	return s, nil
}
