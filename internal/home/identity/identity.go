// Package identity reads and writes the file with a peer's key. It has the secret, or only the public key if ssh-agent has the secret.
//
// This package is for contributors.
package identity

import (
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/durable"
	"grapevine/internal/machine/signer"
	"grapevine/internal/machine/sshagent"
	"grapevine/internal/text/keytext"
)

// Load is sig.LoadKey, but for a public key it returns an external key that cannot sign yet.
func Load(path string) (sig.Key, error) {
	key, err := sig.LoadKey(path)
	if public, isPublic := publicIn(err); isPublic {
		return sig.Key(signer.External(public, nil)), nil
	}
	return key, err
}

// Public returns the public key for the content of a file that Load accepts.
func Public(content []byte) (block.PublicKey, error) {
	seed, err := keytext.Seed(content)
	if public, isPublic := publicIn(err); isPublic {
		return public, nil
	}
	if err != nil {
		return block.PublicKey{}, err
	}
	return sig.NewKey(seed).Public(), nil
}

// publicIn returns the key from the error for a file that has only a public key. A secret with a passphrase is still a secret.
func publicIn(err error) (_ block.PublicKey, isPublic bool) {
	noSecret, ok := errors.AsType[*keytext.NoSecret](err)
	if !ok || noSecret.Encrypted {
		return block.PublicKey{}, false
	}
	return noSecret.Public, true
}

// IsExternal reports whether the secret of a key is outside the process.
func IsExternal(key sig.Key) bool { return signer.Key(key).IsExternal() }

// Encode returns the content of the file for a key.
func Encode(key sig.Key) []byte {
	if IsExternal(key) {
		return sshagent.PublicLine(key.Public())
	}
	return fmt.Appendf(nil, "%x\n", key.Seed())
}

// Create is sig.CreateKey for every key that Load returns.
func Create(path string, key sig.Key) error {
	if err := durable.Create(path, Encode(key), 0o600); err != nil {
		return fmt.Errorf("creating key %s: %w", path, err)
	}
	return nil
}
