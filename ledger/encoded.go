package ledger

import (
	"bytes"
	"io"

	"grapevine/block"
)

// OpenBlock returns a reader of the encoded block at a height, followed by its seal if it has one, and the size of both. The reader
// reads the body from the store part by part, so that a slow consumer takes little memory. If the ledger does not have the block, or
// prunes it during the read, the error matches ErrNotFound.
func (l *Ledger) OpenBlock(height uint64) (r io.Reader, size int, err error) {
	if height < l.Base() {
		return nil, 0, l.db.notFound(height)
	}
	h, err := l.Header(height)
	if err != nil {
		return nil, 0, err
	}
	seal, err := l.Seal(height)
	if err != nil {
		return nil, 0, err
	}
	head, tail := append(h.AppendTo(nil), h.Signature[:]...), block.AppendSeal(nil, seal)
	body := &bodyReader{db: &l.db, height: height, left: int(h.BodySize)}
	return io.MultiReader(bytes.NewReader(head), body, bytes.NewReader(tail)), len(head) + body.left + len(tail), nil
}

// bodyReader reads a stored body.
type bodyReader struct {
	db     *database
	height uint64
	next   int          // number of the next part
	left   int          // size of the parts from next on
	part   bytes.Buffer // the unread rest of the last part
}

// Read implements io.Reader.
func (b *bodyReader) Read(p []byte) (int, error) {
	if b.part.Len() == 0 && b.left > 0 {
		if err := b.readPart(); err != nil {
			b.part.Reset()
			return 0, err
		}
	}
	return b.part.Read(p)
}

func (b *bodyReader) readPart() error {
	err := b.db.view(func(r reader) error {
		if b.height < b.db.base.Load() {
			return b.db.notFound(b.height)
		}
		return b.db.readPart(r, b.height, b.next, func(v []byte) error {
			b.part.Write(v)
			return nil
		})
	})
	switch want := min(b.left, partSize); {
	case b.height < b.db.base.Load(): // a hole may have been punched after Badger verified the checksum, and before the copy was complete
		return b.db.notFound(b.height)
	case err != nil:
		return err
	case b.part.Len() != want:
		return b.db.corruptError("part %d of the body at height %d has %d bytes, want %d", b.next, b.height, b.part.Len(), want)
	}
	b.next, b.left = b.next+1, b.left-b.part.Len()
	return nil
}
