package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"strings"
	"unicode/utf8"
)

// The size limits of files whose format has none. Each is several times the largest file that makes sense.
const (
	// MaxSmall is for settings, certificates, tokens and lists of keys. A list of 10,000 keys in PEM has 1.1 MB.
	MaxSmall = 8 << 20
	// maxBulk is for files that grow with the chain or the load, such as payloads and proofs. See ReadBulk.
	maxBulk = 2<<30 - 1
)

// ErrTooLarge is matched by the error for a file that exceeds its limit.
var ErrTooLarge = errors.New("the file is too large")

// Read returns the bytes of a file, which may be a pipe. Its errors have the path.
func Read(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadFile(f, limit)
}

// ReadFile is Read for an open file.
func ReadFile(f *os.File, limit int) ([]byte, error) {
	file, err := ReadAll(f, limit)
	if _, hasPath := err.(*fs.PathError); err != nil && !hasPath {
		err = fmt.Errorf("%s: %w", f.Name(), err)
	}
	return file, err
}

// ReadAll returns the bytes of a reader, unless there are more than limit. It reads nothing of a regular file that is too large.
func ReadAll(r io.Reader, limit int) ([]byte, error) {
	if err := checkSize(r, limit); err != nil {
		return nil, err
	}
	file, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if len(file) > limit {
		return nil, tooLarge(limit)
	}
	return file, err
}

func tooLarge(limit int) error {
	return fmt.Errorf("%w: want at most %d bytes; check that it is the right file", ErrTooLarge, limit)
}

func checkSize(r io.Reader, limit int) error {
	if size, _ := regularSize(r); size > int64(limit) {
		return fmt.Errorf("%w: it has %d bytes, want at most %d; check that it is the right file", ErrTooLarge, size, limit)
	}
	return nil
}

// regularSize returns the size of a reader that is a regular file.
func regularSize(r io.Reader) (size int64, isKnown bool) {
	if f, ok := r.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return info.Size(), true
		}
	}
	return 0, false
}

// ReadBulk is Read for a file that may be larger than the memory, if it is the wrong one. It reads more than MaxSmall bytes only if check
// accepts these, and otherwise returns the error of check. The head that check gets may end anywhere but inside a character.
func ReadBulk(path string, check func(head []byte) error) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	file, err := ReadAllBulk(f, check)
	if errors.Is(err, ErrTooLarge) {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return file, err
}

// ReadAllBulk is ReadBulk for a reader.
func ReadAllBulk(r io.Reader, check func(head []byte) error) ([]byte, error) {
	if err := checkSize(r, maxBulk); err != nil {
		return nil, err
	}
	head, err := io.ReadAll(io.LimitReader(r, MaxSmall+1))
	if err != nil || len(head) <= MaxSmall {
		return head, err
	}
	end := MaxSmall
	for end > MaxSmall-utf8.UTFMax && !utf8.RuneStart(head[end]) {
		end--
	}
	if err := check(head[:end]); err != nil {
		return nil, err
	}
	return readRest(head, r)
}

// readRest returns the head of a bulk file and the rest of its reader. A regular file gets one buffer of its size, since a growing one
// needs twice as much.
func readRest(head []byte, r io.Reader) ([]byte, error) {
	whole := io.MultiReader(bytes.NewReader(head), r)
	size, isKnown := regularSize(r)
	if !isKnown || size > maxBulk-bytes.MinRead {
		return ReadAll(whole, maxBulk)
	}

	file := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead)) // with less room, ReadFrom would grow it to find the end
	count, err := file.ReadFrom(io.LimitReader(whole, maxBulk+1))
	if count > maxBulk {
		return nil, tooLarge(maxBulk)
	}
	return file.Bytes(), err
}

// Lines yields the lines of a decoded text with their numbers, without comments and surrounding white space. It skips lines that have nothing
// else. A comment begins with a "#" at the start of a word.
func Lines(text []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		number := 0
		for line := range bytes.Lines(text) {
			number++
			if content := strings.TrimSpace(withoutComment(string(line))); content != "" && !yield(number, content) {
				return
			}
		}
	}
}

// IsBlank reports whether a file has only white space and comments.
func IsBlank(file []byte) bool {
	text, err := DecodeLines(file)
	for range Lines(text) {
		return false
	}
	return err == nil
}

func withoutComment(line string) string {
	for i := range len(line) {
		if line[i] == '#' && (i == 0 || line[i-1] == ' ' || line[i-1] == '\t') {
			return line[:i]
		}
	}
	return line
}
