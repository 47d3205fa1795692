package results

import (
	"encoding/binary"
	"os"

	"grapevine/app"
	"grapevine/block"
)

// Hash returns the application's hash after a block, or nil if there is no record for it. It reads only the record's head, and so cannot
// verify the checksum: the hash is for display.
func (s *Store) Hash(height uint64, id block.ID) ([]byte, error) {
	r, err := s.get(height, s.dir.readHead)
	if r == nil || r.Block != id {
		return nil, err
	}
	return r.Hash, nil
}

// readHead is a reader whose records have only the height, the block and the hash.
func (d directory) readHead(first, height uint64, from, to uint32) (*Record, error) {
	path := d.file(first, segmentSuffix)
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw := make([]byte, min(to-from, headSize+app.MaxHash))
	if _, err := f.ReadAt(raw, int64(from)); err != nil {
		return nil, err
	}
	if len(raw) < headSize || len(raw) < headSize+int(raw[headSize-1]) || binary.BigEndian.Uint64(raw[frameSize:]) != height {
		return nil, d.damaged(path, "the record for height %d at offset %d is invalid", height, from)
	}
	return &Record{Height: height, Block: block.ID(raw[frameSize+8:]), Hash: raw[headSize:][:raw[headSize-1]]}, nil
}
