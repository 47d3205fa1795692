package abci

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"grapevine/durable"
	"grapevine/internal/diskwatch"
)

// notes is the path of a file with what the client has to know about its application after a restart: heights of 8 bytes, big-endian.
type notes string

// note is the offset of a height in the file.
type note int64

const (
	uncommitted note = 0 // the block whose Commit may have to be repeated; 0: none
	retained    note = 8 // retain_height of the last Commit
)

func (n notes) set(which note, height uint64) error {
	f, err := os.OpenFile(string(n), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(binary.BigEndian.AppendUint64(nil, height), int64(which))
	return errors.Join(err, f.Close())
}

// sync makes the notes durable.
func (n notes) sync() error {
	defer diskwatch.Begin(string(n))()
	f, err := os.OpenFile(string(n), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), durable.SyncDir(filepath.Dir(string(n))))
}

func (n notes) get(which note) (uint64, error) {
	var height [8]byte
	f, err := os.Open(string(n))
	if err == nil {
		defer f.Close()
		_, err = f.ReadAt(height[:], int64(which))
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
		return 0, nil
	}
	return binary.BigEndian.Uint64(height[:]), err
}
