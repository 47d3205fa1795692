package ledger

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"grapevine/durable"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
)

// listFile names a file with the transaction IDs of consecutive blocks, one TxList for each block.
type listFile struct{ first, last uint64 }

// listFiles stores the transaction IDs of blocks below Base, by which the ledger recognizes a repeated transaction. Files may overlap.
type listFiles interface {
	// all returns all files, ascending by their first height.
	all() ([]listFile, error)
	// read returns a file's content, or nothing if the file was removed.
	read(f listFile) ([]byte, error)
	// write stores a file durably. After a crash, it is there as a whole or not at all.
	write(f listFile, content []byte) error
	remove(f listFile) error
}

// listsName is the name of the listDirectory in a ledger's directory.
const listsName = "ids"

// listDirectory is the path of a directory with listFiles. Each file ends with the CRC-32 of its content.
type listDirectory string

func (d *directory) lists() listFiles { return listDirectory(filepath.Join(d.dir, listsName)) }

func (d listDirectory) path(f listFile) string {
	return filepath.Join(string(d), spanName(f.first)+"-"+spanName(f.last))
}

func (d listDirectory) all() (files []listFile, err error) {
	paths, err := dirglob.Match(string(d), "*-*")
	for _, path := range paths {
		from, to, _ := strings.Cut(filepath.Base(path), "-")
		first, isFirst := parseSpanName(from)
		last, isLast := parseSpanName(to)
		if isFirst && isLast {
			files = append(files, listFile{first, last})
		}
	}
	return files, err
}

func (d listDirectory) read(f listFile) ([]byte, error) {
	raw, err := os.ReadFile(d.path(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	end := len(raw) - crc32.Size
	if end < 0 || crc32.ChecksumIEEE(raw[:end]) != binary.BigEndian.Uint32(raw[end:]) {
		return nil, fmt.Errorf("%s is %w: it does not match its checksum: delete the file, which only other peers need", d.path(f), ErrCorrupt)
	}
	return raw[:end], nil
}

func (d listDirectory) write(f listFile, content []byte) error {
	if err := durable.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	return durable.Replace(d.path(f), binary.BigEndian.AppendUint32(content, crc32.ChecksumIEEE(content)), 0o600)
}

func (d listDirectory) remove(f listFile) error { return diskwatch.Remove(d.path(f)) }

// removeUnfinished deletes the files whose writing a crash has interrupted.
func (d listDirectory) removeUnfinished() error {
	return removeMatching(string(d), "*"+unfinishedSuffix)
}

// listMemory has listFiles in memory.
type listMemory struct {
	mu    sync.Mutex
	files map[listFile][]byte // guarded by mu
}

func (m memoryStorage) lists() listFiles { return &m.txLists }

func (m *listMemory) all() ([]listFile, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Keys(m.files), func(a, b listFile) int { return cmp.Compare(a.first, b.first) }), nil
}

func (m *listMemory) read(f listFile) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.files[f], nil
}

func (m *listMemory) write(f listFile, content []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files == nil {
		m.files = map[listFile][]byte{}
	}
	m.files[f] = content
	return nil
}

func (m *listMemory) remove(f listFile) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, f)
	return nil
}

// bytes returns the size of all files.
func (m *listMemory) bytes() (total int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, content := range m.files {
		total += int64(len(content))
	}
	return total
}
