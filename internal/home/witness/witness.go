// Package witness keeps the proof that a home's key has never voted, so that an orderer of BFT needs no marker for its first vote.
//
// This package is for contributors.
//
// Only the program that generates a key for a home knows this, and writes the witness. The node deletes it after it has written orderer.wal
// for the first time, and before it votes. So a home that has lost that file does not look new. Backups omit the witness.
package witness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/outdir"
)

// content names the key, since an operator may replace identity.key.
func content(key block.PublicKey) string {
	return "# This key is new. Never copy this file: the peer deletes it before it votes.\n" + genesis.PeerID(key) + "\n"
}

// Write writes the witness of a key that has just been generated for a home.
func Write(home string, key block.PublicKey) error {
	path := filepath.Join(home, homefile.Witness)
	if err := durable.Replace(path, []byte(content(key)), 0o644); err != nil {
		return err
	}
	return outdir.ChownToParent(path)
}

// Exists reports whether a home has the witness of a key.
func Exists(home string, key block.PublicKey) (bool, error) {
	text, err := os.ReadFile(filepath.Join(home, homefile.Witness))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return string(text) == content(key), err
}

// Drop deletes a home's witness durably, if there is one.
func Drop(home string) error {
	err := diskwatch.Remove(filepath.Join(home, homefile.Witness))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = durable.SyncDir(home)
	}
	if err != nil {
		return fmt.Errorf("deleting the file %s: %w", homefile.Witness, err)
	}
	return nil
}
