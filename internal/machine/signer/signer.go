// Package signer has the representation of a private key, whose secret is either in this process or outside it. The type
// sig.Key is defined as Key, so each converts to the other. That keeps keys outside the process out of the public API.
//
// This package is for contributors.
package signer

import (
	"sync/atomic"
	"time"

	"github.com/oasisprotocol/curve25519-voi/primitives/ed25519"

	"grapevine/block"
)

// Key is a private key. It is safe for concurrent use.
type Key struct {
	private  ed25519.PrivateKey // nil if the secret is outside the process
	external *external
}

// external is a key whose secret is outside the process.
type external struct {
	public block.PublicKey
	sign   func(message []byte) block.Signature // nil: nothing can sign

	signatures, nanoseconds atomic.Int64
}

// FromSeed derives a key from its secret.
func FromSeed(seed [32]byte) Key { return Key{private: ed25519.NewKeyFromSeed(seed[:])} }

// External returns a key whose secret is outside the process. The function sign returns a verified signature, or does not return. It is
// nil for commands that only need the public key.
func External(public block.PublicKey, sign func(message []byte) block.Signature) Key {
	return Key{external: &external{public: public, sign: sign}}
}

// IsZero reports whether k is the zero value, which contains no key.
func (k Key) IsZero() bool { return k.private == nil && k.external == nil }

// IsExternal reports whether the secret is outside the process.
func (k Key) IsExternal() bool { return k.external != nil }

// CanSign reports whether Sign may be called.
func (k Key) CanSign() bool { return k.private != nil || k.external != nil && k.external.sign != nil }

// Seed returns the secret of a key that is not external.
func (k Key) Seed() [32]byte {
	if k.IsExternal() {
		panic("signer: the key's secret is outside the process")
	}
	return [32]byte(k.private.Seed())
}

// Public returns the public key.
func (k Key) Public() block.PublicKey {
	if k.IsExternal() {
		return k.external.public
	}
	return block.PublicKey(k.private[32:])
}

// Sign signs a message as it is.
func (k Key) Sign(message []byte) block.Signature {
	if !k.IsExternal() {
		return block.Signature(ed25519.Sign(k.private, message))
	}

	begun := time.Now()
	signature := k.external.sign(message)
	k.external.nanoseconds.Add(int64(time.Since(begun)))
	k.external.signatures.Add(1)
	return signature
}

// Usage returns the number of signatures that were made outside the process, and the sum of their times.
func (k Key) Usage() (signatures int64, took time.Duration) {
	if !k.IsExternal() {
		return 0, 0
	}
	return k.external.signatures.Load(), time.Duration(k.external.nanoseconds.Load())
}
