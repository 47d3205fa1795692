package account

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"grapevine/testnet/report"
)

// rotationSuffix matches what rotation and compression append to the name of a log, as in peer.log.1 and peer.log-20300101.gz.
var rotationSuffix = regexp.MustCompile(`([.-][0-9][0-9_-]*)?(\.(gz|bz2|zst|xz|lz4))?$`)

// unrotated returns the path that a file had before its rotation.
func unrotated(path string) string { return rotationSuffix.ReplaceAllString(path, "") }

// withRotated returns the files that exist of a log and of its rotated parts, oldest first.
func withRotated(path string) ([]string, error) {
	dir := filepath.Dir(path)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	var paths []string
	for _, entry := range entries {
		if unrotated(entry.Name()) == filepath.Base(path) {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return oldestFirst(paths), nil
}

// oldestFirst sorts files by the times of their first lines, since tools number them in either direction.
func oldestFirst(paths []string) []string {
	if len(paths) < 2 {
		return paths
	}
	began := map[string]time.Time{}
	for _, path := range paths {
		began[path] = firstTime(path)
	}
	return slices.SortedStableFunc(slices.Values(paths), func(a, b string) int { return began[a].Compare(began[b]) })
}

// firstTime returns the time of a file's first line, or zero. It leaves errors to the reader of the whole file.
func firstTime(path string) (first time.Time) {
	_ = withContent(path, func(content io.Reader) error {
		_, err := report.ReadLines(0, stoppableReader{content, func() bool { return !first.IsZero() }}, func(line report.Line) {
			if first.IsZero() {
				first = line.Time
			}
		})
		return err
	})
	return first
}

// stoppableReader ends as soon as a condition holds.
type stoppableReader struct {
	io.Reader
	isDone func() bool
}

func (r stoppableReader) Read(p []byte) (int, error) {
	if r.isDone() {
		return 0, io.EOF
	}
	return r.Reader.Read(p)
}

// readFile calls a function with each line of a file.
func readFile(peer int, path string, with func(report.Line)) error {
	return withContent(path, func(content io.Reader) error {
		_, err := report.ReadLines(peer, content, with)
		return err
	})
}

// withContent calls a function with the content of a file, which it decompresses if necessary.
func withContent(path string, read func(io.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("reading logs: %w", err)
	}
	defer f.Close()

	content, err := decompressed(bufio.NewReader(f))
	if err == nil {
		defer content.Close()
		err = read(content)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// decompressed recognizes a compressed format by its first bytes.
func decompressed(r *bufio.Reader) (io.ReadCloser, error) {
	head, _ := r.Peek(6) // a short file has no such format, and the next read repeats any other error
	begins := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }

	switch {
	case begins("\x1f\x8b"):
		return gzip.NewReader(r)
	case begins("BZh"):
		return io.NopCloser(bzip2.NewReader(r)), nil
	case begins("\x28\xb5\x2f\xfd"):
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	case begins("\xfd7zXZ"):
		return nil, errors.New("the file is compressed with xz: decompress it first")
	case begins("\x04\x22\x4d\x18"):
		return nil, errors.New("the file is compressed with lz4: decompress it first")
	}
	return io.NopCloser(r), nil
}
