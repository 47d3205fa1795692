package ledger

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"grapevine/durable"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
	"grapevine/ledger/internal/badgerfiles"
)

// errNoHoles is matched if the file system cannot free the space of a part of a file. Then the space is free after the next start.
var errNoHoles = errors.New("the file system punches no holes")

// valueFiles knows in which files of Badger's value log the bodies are.
//
// Badger writes the bodies in ascending order of height, and all bodies of a block to the same file. So the first entry of a file tells that
// all earlier files only have bodies of lower heights. These files can be emptied or removed while Badger has the store open: Badger
// accesses them only to read such a body, and does not check them when it opens a store.
type valueFiles struct {
	mu     sync.Mutex
	firsts map[string]uint64 // guarded by mu; height of the first body in a file, by path
}

// valueFile is a file of a value log.
type valueFile struct {
	path  string
	first uint64 // height of the first body; 0: the file has no body, or was emptied
	bytes int64  // allocated disk space
}

// in returns the value log files in the directory of a store, in ascending order.
func (v *valueFiles) in(dir string) ([]valueFile, error) {
	paths, err := dirglob.Match(dir, "*.vlog") // sorted
	if err != nil {
		return nil, err
	}
	var files []valueFile
	for _, path := range paths {
		info, err := os.Stat(path)
		var first uint64
		if err == nil {
			first, err = v.firstHeight(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // Badger deletes files without entries
			continue
		}
		if err != nil {
			return nil, err
		}
		files = append(files, valueFile{path, first, allocatedBytes(info)})
	}
	return files, nil
}

// firstHeight returns the height of the first body in a file, or 0.
func (v *valueFiles) firstHeight(path string) (uint64, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if first, ok := v.firsts[path]; ok {
		return first, nil
	}
	key, err := badgerfiles.FirstKey(path, partSize)
	if len(key) < headerKeySize || key[0] != prefixBody && key[0] != prefixSeal {
		return 0, err
	}
	if v.firsts == nil {
		v.firsts = map[string]uint64{}
	}
	v.firsts[path] = binary.BigEndian.Uint64(key[1:])
	return v.firsts[path], nil
}

// forget forgets a file that was emptied or removed.
func (v *valueFiles) forget(path string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.firsts, path)
}

// forgetDir forgets the files of a store that is removed. A backfill may create files of the same names, with other heights.
func (v *valueFiles) forgetDir(dir string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.firsts, func(path string, _ uint64) bool { return filepath.Dir(path) == dir })
}

// below returns the files that only have bodies below a height.
func below(files []valueFile, height uint64) []valueFile {
	for i, f := range slices.Backward(files) {
		if f.first > 0 && f.first <= height {
			return files[:i]
		}
	}
	return nil
}

// prunedFiles returns the files of a span that only have bodies below base. Firsts has the first heights of all spans.
//
// The last file of a store is never among them, since Badger reads it to open the store. So a span ends with an empty file.
func (d *directory) prunedFiles(firsts []uint64, first, base uint64) ([]valueFile, error) {
	files, err := d.values.in(d.path(first))
	if err != nil || len(files) == 0 {
		return nil, err
	}

	last := len(files) - 1
	isWholeSpan := slices.ContainsFunc(firsts, func(next uint64) bool { return first < next && next <= base })
	if isWholeSpan && files[last].bytes > 0 { // a file that a crash has left without a header does not remain the last
		return files[:last], nil
	}
	return below(files, base), nil
}

// beginValueFile makes the newest span write further bodies to a new file, unless its current file has none. No commit
// may run meanwhile.
func (d *database) beginValueFile() error {
	s, isOnDisk := d.spans.newest().store.(*badgerStore)
	if !isOnDisk || badgerfiles.CurrentValueLog(s.db).End <= badgerfiles.LogHeaderSize {
		return nil
	}

	// Badger begins a file only at the end of a commit, so it gets one that changes nothing.
	meta, err := d.get([]byte(keyMeta))
	if err != nil {
		return err
	}
	badgerfiles.EndValueLog(s.db)
	return s.commit([]write{{[]byte(keyMeta), meta}})
}

func (d *directory) cuts(first uint64) (all []cut, size int64, err error) {
	path := d.path(first)
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, 0, err
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && !e.IsDir() { // otherwise Badger has deleted the file, or it is another span
			size += allocatedBytes(info)
		}
	}
	files, err := d.values.in(path)
	var frees int64
	for _, f := range files {
		if f.first > first {
			all = append(all, cut{f.first, frees})
			frees = 0
		}
		frees += f.bytes
	}
	return all, size, err
}

// deleteBodies stores the height, and then empties the files that only have lower bodies.
func (d *directory) deleteBodies(base uint64) error {
	if err := d.storeBase(base); err != nil {
		return err
	}
	firsts, _, err := d.list()
	if err != nil {
		return err
	}
	for _, first := range firsts {
		files, err := d.prunedFiles(firsts, first, base)
		if err != nil {
			return err
		}
		for _, f := range files {
			if err := d.values.empty(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// storeBase durably stores a height in the name of a file.
func (d *directory) storeBase(base uint64) error {
	old, err := dirglob.Match(d.dir, "*"+baseSuffix)
	if err != nil {
		return err
	}
	path := filepath.Join(d.dir, spanName(base)+baseSuffix)
	if err := durable.Replace(path, nil, 0o600); err != nil {
		return err
	}
	for _, other := range old {
		if other != path {
			err = errors.Join(err, diskwatch.Remove(other))
		}
	}
	return err
}

// empty frees the disk space of a file. The first page is freed first: then firstHeight recognizes an emptied file, even if a crash
// interrupts the rest.
func (v *valueFiles) empty(file valueFile) error {
	const pageBytes = 4 << 10
	if file.first == 0 && file.bytes <= pageBytes { // it was emptied before
		return nil
	}
	f, err := diskwatch.OpenFile(file.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	v.forget(file.path)
	err = punchHole(f, 0, pageBytes)
	if err == nil && size > pageBytes {
		err = punchHole(f, pageBytes, size-pageBytes)
	}
	if errors.Is(err, errNoHoles) {
		return nil
	}
	return err
}

// removeEmptied removes the files of a store whose bodies were deleted, before Badger opens the store.
func (d *directory) removeEmptied(first uint64) error {
	firsts, base, err := d.list()
	if err != nil || base <= first {
		return err
	}
	files, err := d.prunedFiles(firsts, first, base)
	if err != nil {
		return err
	}
	for _, f := range files {
		d.values.forget(f.path)
		if err := diskwatch.Remove(f.path); err != nil {
			return err
		}
	}
	return nil
}
