package genesis

import (
	"bytes"
	"encoding/base32"
	"fmt"
	"strings"

	"github.com/mr-tron/base58"

	"grapevine/block"
)

// A peer ID is a multihash in base58, as libp2p's peer ID specification defines it. This package does not use libp2p for that, so that
// programs can verify proofs without it.
const (
	// idPrefix precedes the key in all peer IDs of Ed25519 keys. It consists of the multihash header "identity, 36 bytes", and the
	// protobuf headers "type Ed25519" and "key, 32 bytes".
	idPrefix = "\x00\x24\x08\x01\x12\x20"
	// cidPrefix precedes the multihash in the other text form of peer IDs: "CID version 1", "libp2p-key".
	cidPrefix = "\x01\x72"
	// maxIDText exceeds the length of every peer ID. Decoding base58 takes quadratic time.
	maxIDText = 128
)

// PeerID returns the peer ID of a public key in text form.
func PeerID(key block.PublicKey) string { return base58.Encode(append([]byte(idPrefix), key[:]...)) }

// ParsePeerID returns the Ed25519 public key that a peer ID contains. It is the inverse of PeerID.
func ParsePeerID(s string) (block.PublicKey, error) {
	var hash []byte
	if len(s) <= maxIDText {
		hash, _ = base58.Decode(s) // nil if s is no base58
	}
	if key, ok := keyIn(hash, idPrefix); ok {
		return key, nil
	}
	if len(hash) > 2 && int(hash[1]) == len(hash)-2 { // another multihash
		return block.PublicKey{}, fmt.Errorf("peer ID %q is not that of an Ed25519 key", s)
	}
	if _, last, isAddress := strings.Cut(s, "/p2p/"); isAddress {
		return block.PublicKey{}, fmt.Errorf("peer ID %q is an address: want a peer ID alone, here %s", s, last)
	}
	cid, _ := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(strings.TrimPrefix(strings.ToUpper(s), "B"))
	if key, ok := keyIn(cid, cidPrefix+idPrefix); ok {
		return block.PublicKey{}, fmt.Errorf("peer ID %q: write it as %q", s, PeerID(key))
	}
	return block.PublicKey{}, fmt.Errorf("peer ID %q is invalid: want a peer ID of 52 characters that begins with 12D3KooW, as peer key show and peer members print it", s)
}

// keyIn returns the key if b consists of the prefix and a key.
func keyIn(b []byte, prefix string) (key block.PublicKey, ok bool) {
	rest, ok := bytes.CutPrefix(b, []byte(prefix))
	if !ok || len(rest) != len(key) {
		return key, false
	}
	return block.PublicKey(rest), true
}
