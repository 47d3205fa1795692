package execution

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
)

// refusedBlock remembers the block whose replay has contradicted the stored results. An application that applies a block at once holds
// that block, and may outlive the peer. Its hash need not show that, since codes and data can differ alone.
type refusedBlock struct {
	path          string // of a file with the height as text; "": none
	height, saved uint64 // 0: none
	isLoaded      bool
}

// load reads the file, once.
func (f *refusedBlock) load() error {
	if f.isLoaded || f.path == "" {
		return nil
	}
	raw, err := os.ReadFile(f.path)
	if err == nil {
		f.saved, err = strconv.ParseUint(strings.TrimSpace(string(raw)), 10, 64)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("reading %s: %w", f.path, err)
	}
	f.height, f.isLoaded = f.saved, true
	return nil
}

// set replaces the height, and makes it durable. After an error the next call does that.
func (f *refusedBlock) set(height uint64) (err error) {
	if f.height = height; f.path == "" || height == f.saved {
		return nil
	}
	if height > 0 {
		err = durable.Replace(f.path, fmt.Appendln(nil, height), 0o644)
	} else if err = diskwatch.Remove(f.path); err == nil || errors.Is(err, fs.ErrNotExist) {
		err = durable.SyncDir(filepath.Dir(f.path))
	}
	if err == nil {
		f.saved = height
	}
	return err
}
