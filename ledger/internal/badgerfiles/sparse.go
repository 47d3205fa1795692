package badgerfiles

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"grapevine/internal/files/diskwatch"
)

// pageSize is the number of bytes that EachPage reads at once (a guess).
const pageSize = 64 << 10

// nonZeroSize returns the number of bytes from an offset to the last byte that is not zero. The rest
// of the file is not in use, since Badger creates logs that are larger than their content.
func nonZeroSize(f *os.File, from int64) (size int64, err error) {
	err = EachPage(f, from, func(at int64, page []byte) error {
		size = at + int64(len(bytes.TrimRight(page, "\x00"))) - from
		return nil
	})
	return size, err
}

// EachPage reads a file from an offset to its end, and calls fn for each page that does not consist
// of zeros. The argument at is the offset of the page. A page is valid only until fn returns.
func EachPage(f *os.File, from int64, fn func(at int64, page []byte) error) error {
	buf, zero := make([]byte, pageSize), make([]byte, pageSize)
	for at := nextData(f, from); ; at = nextData(f, at) {
		n, err := f.ReadAt(buf, at)
		if page := buf[:n]; !bytes.Equal(page, zero[:n]) {
			if err := fn(at, page); err != nil {
				return err
			}
		}
		at += int64(n)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading %s: %w", filepath.Base(f.Name()), err)
		}
	}
}

// copyPages copies a file as a sparse file: pages that contain only zeros become holes.
func copyPages(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := diskwatch.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = EachPage(in, 0, func(at int64, page []byte) error {
		_, err := out.WriteAt(page, at)
		return err
	})
	size, serr := in.Seek(0, io.SeekEnd)
	return errors.Join(err, serr, out.Truncate(size), out.Close())
}
