// Package sig creates and verifies the network's signatures, which are Ed25519 signatures with the
// validation rules of ZIP 215. These rules define all edge cases, so that single and batch verification
// always have the same result at all peers. This package has one additional rule: public keys of small order
// are invalid. Under ZIP 215 anybody can make signatures for such a key, and even several for the same
// content, so that one transaction could have several IDs.
//
// This package is for programs that embed a node or work with its data.
//
// A signature covers domain ‖ genesis ID ‖ content (block.SigningBytes). So it is valid only for one
// purpose and in one network.
package sig

import (
	"crypto/rand"
	"fmt"
	"sync"

	"github.com/oasisprotocol/curve25519-voi/primitives/ed25519"

	"grapevine/block"
	"grapevine/internal/machine/signer"
)

var zip215 = &ed25519.Options{Verify: func() *ed25519.VerifyOptions {
	o := *ed25519.VerifyOptionsZIP_215
	o.AllowSmallOrderA = false
	return &o
}()}

// Key is a private key.
type Key signer.Key

// NewKey derives the key from a secret seed.
func NewKey(seed [32]byte) Key { return Key(signer.FromSeed(seed)) }

// Generate returns a new random key.
func Generate() Key {
	var seed [32]byte
	rand.Read(seed[:]) // never fails, says crypto/rand
	return NewKey(seed)
}

// IsZero reports whether k is the zero value, which contains no key. All other methods need a key.
func (k Key) IsZero() bool { return signer.Key(k).IsZero() }

// Seed returns the secret seed. NewKey derives the same key from it.
func (k Key) Seed() [32]byte { return signer.Key(k).Seed() }

// Public returns the public key.
func (k Key) Public() block.PublicKey { return signer.Key(k).Public() }

// Sign signs content for one purpose in one network.
func (k Key) Sign(d block.Domain, genesis block.ID, content []byte) block.Signature {
	return signer.Key(k).Sign(block.SigningBytes(nil, d, genesis, content))
}

// SignTx returns a signed transaction with this key as its sender.
func (k Key) SignTx(genesis block.ID, f block.TxFields) *block.Tx {
	f.Sender = k.Public()
	return f.WithSignature(k.Sign(block.DomainTx, genesis, f.UnsignedBytes()))
}

// SignHeader returns the signed header.
func (k Key) SignHeader(h block.Header) block.SignedHeader {
	return block.SignedHeader{Header: h, Signature: k.Sign(block.DomainHeader, h.Genesis, h.Bytes())}
}

// Verify reports whether s is a valid signature of the content by pub.
func Verify(pub block.PublicKey, d block.Domain, genesis block.ID, content []byte, s block.Signature) bool {
	return len(VerifyAll(d, genesis, 1, func(int) (block.PublicKey, []byte, block.Signature) { return pub, content, s })) == 0
}

func verify(pub block.PublicKey, d block.Domain, genesis block.ID, content []byte, s block.Signature) bool {
	signed := signingBuffers.Get().(*[]byte)
	defer signingBuffers.Put(signed)
	*signed = block.SigningBytes((*signed)[:0], d, genesis, content)
	return ed25519.VerifyWithOptions(pub[:], *signed, s[:], zip215)
}

// signingBuffers has reusable buffers of type *[]byte for the result of block.SigningBytes.
var signingBuffers = sync.Pool{New: func() any { return new([]byte) }}

// VerifyHeader returns an error unless the header's signature is valid.
func VerifyHeader(h *block.SignedHeader) error {
	if !Verify(h.Producer, block.DomainHeader, h.Genesis, h.Header.Bytes(), h.Signature) {
		return fmt.Errorf("header at height %d: wrong signature for producer %s", h.Height, h.Producer)
	}
	return nil
}

// VerifyTx returns an error unless the transaction's signature is valid in this network.
func VerifyTx(genesis block.ID, t *block.Tx) error {
	if !Verify(t.Sender, block.DomainTx, genesis, t.UnsignedBytes(), t.Signature) {
		return invalidTx(t)
	}
	return nil
}

func invalidTx(t *block.Tx) error {
	return fmt.Errorf("transaction %s: wrong signature for sender %s in this network", t.ID().Short(), t.Sender)
}

// VerifyTxs verifies the signatures of many transactions. It returns one error per transaction, which is nil if the
// signature is valid.
func VerifyTxs(genesis block.ID, txs []*block.Tx) []error {
	errs := make([]error, len(txs))
	for _, i := range VerifyAll(block.DomainTx, genesis, len(txs), func(i int) (block.PublicKey, []byte, block.Signature) {
		return txs[i].Sender, txs[i].UnsignedBytes(), txs[i].Signature
	}) {
		errs[i] = invalidTx(txs[i])
	}
	return errs
}

// VerifyAll verifies n signatures in one batch, and returns the indices of the invalid ones. In a batch of a thousand, a
// signature takes a quarter of the time of a single verification. The function get returns the public key, the content and the
// signature with index i.
func VerifyAll(d block.Domain, genesis block.ID, n int, get func(i int) (block.PublicKey, []byte, block.Signature)) (invalid []int) {
	if d == block.DomainTx {
		return verifyAll(d, genesis, n, get)
	}
	return verifyOnce(d, genesis, n, get)
}

func verifyAll(d block.Domain, genesis block.ID, n int, get func(i int) (block.PublicKey, []byte, block.Signature)) (invalid []int) {
	if n > 1 && verifyBatch(d, genesis, n, get) { // a batch of one signature is slower than a single verification
		return nil
	}
	for i := range n {
		if signer, content, s := get(i); !verify(signer, d, genesis, content, s) {
			invalid = append(invalid, i)
		}
	}
	return invalid
}
