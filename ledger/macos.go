package ledger

import (
	"errors"
	"os"

	"grapevine/internal/dirglob"
)

// removeAttributeFiles removes the files ._NAME that macOS leaves in a copy of a store's directory. Badger would take them for its logs.
func removeAttributeFiles(dir string) error {
	paths, err := dirglob.Match(dir, "._*")
	for _, path := range paths {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}
