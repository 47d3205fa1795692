package ledger

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ledger/internal/badgerfiles"
)

// Reader has the methods of a Ledger with which its chain can be copied.
type Reader interface {
	State() *chain.State
	Base() uint64
	Block(height uint64) (*block.Block, error)
	Seal(height uint64) (*block.Seal, error)
	Snapshot(height uint64) (*chain.Snapshot, error)
	Close() error
}

// OpenReader opens a ledger as Verify does: it changes nothing in the directory, which may be read-only, and needs a temporary
// directory. If there is no ledger, the chain is empty. The errors are those of Open.
func OpenReader(cfg Config) (Reader, error) {
	if _, err := os.Stat(filepath.Join(cfg.Dir, badger.ManifestFilename)); errors.Is(err, fs.ErrNotExist) {
		if lostManifest := errors.Join(badgerfiles.CheckNoFiles(cfg.Dir), checkNoSpans(cfg.Dir)); lostManifest != nil {
			return nil, corruptError(cfg.Dir, lostManifest)
		}
		cfg.Dir, cfg.Memory = "", nil
	}
	l, err := open(cfg, openDirectoryReadOnly)
	if err != nil {
		return nil, err
	}
	if err = l.checkNetwork(); err == nil { // a crash may have left no metadata; it is then written to the temporary copy
		err = l.db.checkPrevious()
	}
	if err == nil {
		err = l.loadTip()
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return struct{ Reader }{l}, nil // hides the methods that write
}

// checkNoSpans returns an error if a ledger's directory without a manifest has the directory of a span.
func checkNoSpans(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if isSpanName(e.Name()) {
			return fmt.Errorf("the list of tables %s is missing, and the span %s is there", badger.ManifestFilename, e.Name())
		}
	}
	return err
}
