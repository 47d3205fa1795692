package genesis

import (
	"crypto/sha256"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block/sig"
)

func TestPeerIDIsReadBackAsTheKey(t *testing.T) {
	for i := range byte(20) {
		key := sig.NewKey(sha256.Sum256([]byte{i})).Public()
		got, err := ParsePeerID(PeerID(key))
		if err != nil || got != key {
			t.Errorf("peer ID %s stands for key %s, %v: want %s", PeerID(key), got, err, key)
		}
		id, err := peer.Decode(PeerID(key))
		if err != nil {
			t.Fatal(err)
		}
		theirs, err := id.ExtractPublicKey()
		if err != nil {
			t.Fatal(err)
		}
		if raw, err := theirs.Raw(); err != nil || string(raw) != string(key[:]) || id.String() != PeerID(key) {
			t.Errorf("libp2p reads peer ID %s as %s with key %x, %v: want %s", PeerID(key), id, raw, err, key)
		}
	}
}
