package certificate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"grapevine/block"
)

// decoder reads fields from the beginning of rest. After an error, all further fields are zero.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

// take returns the next bytes without copying them.
func (d *decoder) take(size uint64) []byte {
	if size > uint64(len(d.rest)) {
		d.fail(errors.New("it ends too early"))
	}
	if d.err != nil || size == 0 {
		return nil
	}

	taken := d.rest[:size]
	d.rest = d.rest[size:]
	return taken
}

// number reads a big-endian number of up to 8 bytes.
func (d *decoder) number(size uint64) uint64 {
	var raw [8]byte
	copy(raw[8-size:], d.take(size))
	return binary.BigEndian.Uint64(raw[:])
}

func (d *decoder) id() (id block.ID) {
	copy(id[:], d.take(uint64(len(id))))
	return id
}

func (d *decoder) state() State {
	s := State{Height: d.number(8), Block: d.id()}
	s.Hash = bytes.Clone(d.take(d.number(1)))

	if s.Height == 0 || s.Height > block.MaxHeight {
		d.fail(fmt.Errorf("no block has the height %d", s.Height))
	}
	if len(s.Hash) > MaxHash {
		d.fail(fmt.Errorf("the application's hash has %d bytes: want at most %d", len(s.Hash), MaxHash))
	}
	return s
}

// end returns an error unless all bytes were read, and were valid.
func (d *decoder) end(format string) error {
	if len(d.rest) > 0 {
		d.fail(fmt.Errorf("%d bytes follow its end", len(d.rest)))
	}
	if d.err != nil {
		return fmt.Errorf("%w %s: %w", block.ErrMalformed, format, d.err)
	}
	return nil
}
