package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/errkind"
)

// Errors of the functions that work with files.
var (
	// ErrRefused is matched if the content of a directory or a ledger does not allow an operation.
	ErrRefused = errkind.ErrRefused
	// ErrInvalid is matched if a file is damaged, is missing between others, or has invalid blocks. The error names the file.
	ErrInvalid = errkind.ErrInvalid
)

// File is an archive on the disk.
type File struct {
	Path        string
	Network     block.ID // the ID of the genesis
	First, Last uint64   // heights of its blocks
	LastID      block.ID

	parent block.ID // of the first block
}

// suffix ends the names of archives.
const suffix = ".gva"

// fileName returns the name of the archive that begins at a height, such as blocks-000000000001.gva.
func fileName(first uint64) string { return fmt.Sprintf("blocks-%012d%s", first, suffix) }

// List returns the archives with these paths, in the order of their heights. The path of a directory stands for all archives in it, which
// may be none. List checks each file against the hash at its end, but does not verify its blocks.
func List(ctx context.Context, paths ...string) ([]File, error) {
	files, err := find(paths, false)
	for i := 0; err == nil && i < len(files); i++ {
		err = checkHash(ctx, files[i].Path)
	}
	if err != nil {
		return nil, err
	}
	return files, nil
}

// find is like List, but reads only the beginning and the end of each file. If needSome is true, each path must have an archive.
func find(paths []string, needSome bool) ([]File, error) {
	var found []File
	for _, path := range paths {
		names, err := expand(path)
		if err != nil {
			return nil, err
		}
		if needSome && len(names) == 0 {
			return nil, errkind.NotFoundf("there are no archives of blocks (*%s) in %s", suffix, path)
		}
		for _, name := range names {
			f, err := inspect(name)
			if err != nil {
				return nil, fileError(name, err)
			}
			found = append(found, f)
		}
	}
	sortFiles(found)
	return found, nil
}

func sortFiles(files []File) {
	slices.SortFunc(files, func(a, b File) int { return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Last, b.Last)) })
}

// expand returns the paths of the archives in a directory, or the path itself if it is no directory.
func expand(path string) (paths []string, err error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errkind.NotFoundf("%w", err)
	case err != nil || !info.IsDir():
		return []string{path}, err
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) && !homefile.IsLitter(e.Name()) {
			paths = append(paths, filepath.Join(path, e.Name()))
		}
	}
	return paths, err
}

// fileError returns the error for a file that has failed a check. A file that this user may not read is not damaged.
func fileError(path string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	return errkind.Invalidf("%s: %w", path, err)
}

// inspect reads the beginning and the end of an archive.
func inspect(path string) (a File, err error) {
	err = readFile(path, func(f *os.File, r *Reader) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		end, err := ReadEnd(f, info.Size())
		if err == nil && end.Height < r.First {
			err = fmt.Errorf("%w: it begins at height %d, and ends at height %d", ErrDamaged, r.First, end.Height)
		}
		a = File{Path: path, Network: r.Network, First: r.First, Last: end.Height, LastID: end.ID, parent: r.last.ID}
		return err
	})
	return a, err
}

// readFile opens an archive while use reads it.
func readFile(path string, use func(*os.File, *Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := NewReader(f)
	if err != nil {
		return err
	}
	return use(f, r)
}

// checkHash returns an error if the bytes of an archive do not match the hash at its end.
func checkHash(ctx context.Context, path string) error {
	err := readFile(path, func(f *os.File, _ *Reader) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		const part = 4 << 20
		size, sum, want := info.Size()-int64(sha256.Size+len(magic)), sha256.New(), make([]byte, sha256.Size)
		for at := int64(0); at < size && ctx.Err() == nil; at += part {
			if _, err := io.Copy(sum, io.NewSectionReader(f, at, min(part, size-at))); err != nil {
				return err
			}
		}
		if _, err = f.ReadAt(want, size); err == nil && !bytes.Equal(sum.Sum(nil), want) {
			err = fmt.Errorf("%w: its bytes do not match the hash at its end", ErrDamaged)
		}
		return err
	})
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return fileError(path, err)
}

// idAt returns the ID of the archive's block at a height.
func (f File) idAt(height uint64) (id block.ID, err error) {
	if height == f.Last {
		return f.LastID, nil
	}
	err = readFile(f.Path, func(_ *os.File, r *Reader) error {
		for r.last.Height < height {
			if _, err := r.Next(); err != nil {
				return err
			}
		}
		id = r.last.ID
		return nil
	})
	if err != nil {
		return id, fileError(f.Path, err)
	}
	return id, nil
}
