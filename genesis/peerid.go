package genesis

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block"
	"grapevine/internal/text/keytext"
)

// idPrefix is the prefix of all peer IDs of Ed25519 keys, which the key follows. It consists of the
// multihash header "identity, 36 bytes", and the protobuf headers "type Ed25519" and "key, 32
// bytes" (see libp2p's peer ID specification).
var idPrefix = []byte{0x00, 0x24, 0x08, 0x01, 0x12, 0x20}

// recentIDs has results of PeerID, by the key's first byte. A node asks for the IDs of its orderers with each message about a block.
var recentIDs [256]atomic.Pointer[keyID]

type keyID struct {
	key block.PublicKey
	id  string
}

// PeerID returns the peer ID of a public key in text form.
func PeerID(key block.PublicKey) string {
	if recent := recentIDs[key[0]].Load(); recent != nil && recent.key == key {
		return recent.id
	}
	id, err := peer.IDFromBytes(append(idPrefix[:len(idPrefix):len(idPrefix)], key[:]...))
	if err != nil {
		panic(fmt.Sprintf("peer ID of key %s: %v", key, err)) // cannot happen: all bytes but the key are constant
	}
	recent := &keyID{key, id.String()}
	recentIDs[key[0]].Store(recent)
	return recent.id
}

// ParsePeerID returns the Ed25519 public key that a peer ID contains. It is the inverse of PeerID.
func ParsePeerID(s string) (block.PublicKey, error) {
	const maxLength = 200 // of any spelling of an ID; the time to decode Base58 is quadratic
	id, err := peer.Decode(s[:min(len(s), maxLength)])
	if err != nil || len(s) > maxLength {
		if _, last, isAddress := strings.Cut(s, "/p2p/"); isAddress {
			return block.PublicKey{}, fmt.Errorf("peer ID %q is an address: want a peer ID alone, here %s", keytext.Excerpt(s), keytext.Excerpt(last))
		}
		return block.PublicKey{}, fmt.Errorf("peer ID %q is invalid: want a peer ID of 52 characters that begins with 12D3KooW, as peer key show and peer members print it", keytext.Excerpt(s))
	}
	key, err := id.ExtractPublicKey()
	if err != nil {
		return block.PublicKey{}, fmt.Errorf("peer ID %q is not that of an Ed25519 key: %w", s, err)
	}
	raw, err := key.Raw()
	if err != nil || len(raw) != len(block.PublicKey{}) {
		return block.PublicKey{}, fmt.Errorf("peer ID %q is not that of an Ed25519 key", s)
	}
	if canonical := PeerID(block.PublicKey(raw)); s != canonical { // libp2p also accepts CIDs, and other protobuf encodings of the key
		return block.PublicKey{}, fmt.Errorf("peer ID %q: write it as %q", s, canonical)
	}
	return block.PublicKey(raw), nil
}
