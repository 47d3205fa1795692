package p2p

import (
	"fmt"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/p2p/libp2phost"
	"grapevine/p2p/wire"
)

// PeerIDFromKey returns the peer ID of a public key.
func PeerIDFromKey(k block.PublicKey) wire.PeerID { return wire.PeerID(genesis.PeerID(k)) }

// KeyFromPeerID returns the public key that a peer ID contains. It is the inverse of PeerIDFromKey.
func KeyFromPeerID(p wire.PeerID) (block.PublicKey, error) { return genesis.ParsePeerID(string(p)) }

// keyOf returns the Ed25519 public key that a peer ID contains.
func keyOf(id peer.ID) (block.PublicKey, error) {
	key, err := id.ExtractPublicKey()
	if err != nil {
		return block.PublicKey{}, fmt.Errorf("peer ID %s: %w", id, err)
	}
	raw, err := key.Raw()
	if err != nil || key.Type() != crypto.Ed25519 || len(raw) != len(block.PublicKey{}) {
		return block.PublicKey{}, fmt.Errorf("peer ID %s is not that of an Ed25519 key", id)
	}
	return block.PublicKey(raw), nil
}

// identity converts a private key to libp2p's type, and also returns the key's peer ID.
func identity(k sig.Key) (crypto.PrivKey, peer.ID, error) {
	private, err := libp2phost.PrivateKey(k)
	if err != nil {
		return nil, "", fmt.Errorf("identity: %w", err)
	}
	id, err := peer.IDFromPrivateKey(private)
	if err != nil {
		return nil, "", fmt.Errorf("identity: %w", err)
	}
	return private, id, nil
}
