package sig

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"grapevine/durable"
	"grapevine/internal/text/keytext"
	"grapevine/internal/text/textfile"
)

// LoadKey reads a key file. The file has the secret seed as 64 hexadecimal digits, as CreateKey writes it, or an Ed25519 key without a
// passphrase in PEM or OpenSSH form. Only the owner may have access to the file. If the owner is root, the file's group may have access too.
func LoadKey(path string) (Key, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Key{}, fmt.Errorf("reading key: %w", err)
	}
	if info.IsDir() {
		return Key{}, fmt.Errorf("key %s is a directory: name the key's file in it", path)
	}
	seed, err := readSeed(path)
	if err != nil { // the mode of a file without a secret does not matter
		return Key{}, err
	}
	if err := checkMode(info); err != nil {
		return Key{}, fmt.Errorf("key %s has mode %04o, %w", path, info.Mode().Perm(), err)
	}
	return NewKey(seed), nil
}

// maxKeyFile bounds what is read of a file that may be no key file at all.
const maxKeyFile = 64 << 10

func readSeed(path string) (seed [32]byte, err error) {
	file, err := textfile.Read(path, maxKeyFile)
	if err != nil {
		return seed, fmt.Errorf("reading key: %w", err)
	}
	if seed, err = keytext.Seed(file); err != nil {
		return seed, fmt.Errorf("key %s: %w", path, err)
	}
	return seed, nil
}

// CreateKey atomically writes a key to a new file with mode 0600. If the file exists, CreateKey does not change it, and the
// error matches fs.ErrExist.
func CreateKey(path string, k Key) error {
	seed := k.Seed()
	if err := durable.Create(path, []byte(hex.EncodeToString(seed[:])+"\n"), 0o600); err != nil {
		return fmt.Errorf("creating key %s: %w", path, err)
	}
	return nil
}

// LoadOrCreateKey reads a key file. If the file does not exist, it generates a key and creates the file.
func LoadOrCreateKey(path string) (Key, error) {
	k, err := LoadKey(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return k, err
	}
	k = Generate()
	if err := CreateKey(path, k); errors.Is(err, fs.ErrExist) {
		return LoadKey(path) // another process has created it meanwhile
	} else if err != nil {
		return Key{}, err
	}
	return k, nil
}
