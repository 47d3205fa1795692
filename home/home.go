// Package home creates, loads, backs up and restores the home directory of a peer, as the program peer does.
//
// This package is for programs that embed a node or work with its data.
//
// A backup is a directory:
//
//	blocks-*.gva   the chain, as files of package archive
//	snapshots/     the application's newest certified snapshot, if it has one
//	results/       the application's results, if there is one
//	home.tar       the key, genesis, settings, journal and orderer's lock, and backup.json with a checksum of each part
//	backup-of-ID   an empty file that names the peer
package home

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/identity"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/suggest"
	"grapevine/node"
)

// Errors that callers distinguish. They are those of package archive.
var (
	// ErrRefused matches, by errors.Is, the error of an operation that the directory's content does not allow.
	ErrRefused = errkind.ErrRefused
	// ErrInvalid is matched if a part of a backup or of a home is missing or damaged. The error names the part.
	ErrInvalid = errkind.ErrInvalid
)

// Create creates the home of the peer with a key, completely or not at all. The directory must not exist, or be empty. Its config.toml
// has no settings.
//
// If the genesis names the key as an orderer, the home gets the lock of an orderer that has signed nothing. So the key must not have
// signed a block in this network yet.
func Create(dir string, key sig.Key, g *genesis.Genesis) error {
	if err := (node.Config{Key: key, Genesis: g}).Check(); err != nil {
		return err
	}
	target, err := newhome.Inspect(dir)
	if err != nil {
		return err
	}
	if target.HasKey {
		return errkind.Refusedf("home %s has an identity already: name a new directory", dir)
	}
	return target.Create(key, g, nil)
}

// Load returns a configuration with the key, the genesis and the directory of a home. It does not read config.toml, which has the
// settings of peer start. If the directory has no key or no genesis, the error matches fs.ErrNotExist. If the home has only
// the public key, the configuration serves backups and checks, but only peer start can run it.
func Load(dir string) (node.Config, error) {
	if _, err := os.Stat(filepath.Join(dir, homefile.Key)); errors.Is(err, fs.ErrNotExist) {
		return node.Config{}, errkind.NotFoundf("%s is not the home of a peer, since it has no %s: restore the key if the file was deleted, or create a home with peer init --home", dir, homefile.Key)
	}
	key, err := identity.Load(filepath.Join(dir, homefile.Key))
	if err != nil {
		return node.Config{}, err
	}
	g, err := genesis.Load(filepath.Join(dir, homefile.Genesis))
	if errors.Is(err, fs.ErrNotExist) {
		err = errkind.NotFoundf("%s has an identity, but no %s: restore the file if it was deleted, or complete the home with peer init --home %s --genesis FILE", dir, homefile.Genesis, suggest.Quote(dir))
	}
	if err != nil {
		return node.Config{}, err
	}
	return node.Config{Key: key, Genesis: g, Dir: dir}, nil
}
