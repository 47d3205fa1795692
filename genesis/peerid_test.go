package genesis

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block"
	"grapevine/block/sig"
)

func TestPeerIDIsReadBackAsTheKey(t *testing.T) {
	for i := range byte(20) {
		key := sig.NewKey(sha256.Sum256([]byte{i})).Public()
		got, err := ParsePeerID(PeerID(key))
		if err != nil || got != key {
			t.Errorf("peer ID %s stands for key %s, %v: want %s", PeerID(key), got, err, key)
		}
	}
}

func TestSimilarKeysHaveTheirOwnPeerIDs(t *testing.T) {
	a, b := block.PublicKey{1, 2}, block.PublicKey{1, 3}
	if first := PeerID(a); PeerID(b) == first || PeerID(a) != first {
		t.Errorf("the IDs are %s, then %s, then %s", first, PeerID(b), PeerID(a))
	}
}

// Protobuf has many encodings of one key. If a genesis could list two of them, one key would count as two signers.
func TestAKeyHasOnlyOnePeerID(t *testing.T) {
	key := sig.NewKey([32]byte{1}).Public()
	for name, raw := range map[string][]byte{
		"fields in another order": slices.Concat([]byte{0x00, 0x24, 0x12, 0x20}, key[:], []byte{0x08, 0x01}),
		"an unknown field":        slices.Concat([]byte{0x00, 0x26, 0x08, 0x01, 0x12, 0x20}, key[:], []byte{0x18, 0x01}),
	} {
		id := PeerID(key)
		keys := []string{id, peer.ID(raw).String()}
		_, err := New(Genesis{ChainID: "twice", Ordering: Ordering{Type: solo, Orderer: id}, Admission: Admission{Type: "open"}, Administrators: Administrators{Keys: keys, Threshold: 2}})
		if err == nil || !strings.Contains(err.Error(), "write it as") {
			t.Errorf("%s: a genesis with the administrators %v: got %v, want a refusal of the second spelling", name, keys, err)
		}
	}
}
