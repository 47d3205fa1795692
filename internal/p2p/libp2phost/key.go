package libp2phost

import (
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/crypto/pb"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/machine/signer"
)

// domainSecret is the whole text whose signature stands in for the secret of an external key. The signature is never sent.
const domainSecret block.Domain = "grapevine quic secret 1\x00"

// PrivateKey converts a key to libp2p's type.
func PrivateKey(key sig.Key) (crypto.PrivKey, error) {
	public := key.Public()
	if !signer.Key(key).IsExternal() {
		seed := key.Seed()
		return crypto.UnmarshalEd25519PrivateKey(slices.Concat(seed[:], public[:]))
	}

	k := &externalKey{key: signer.Key(key)}
	k.secret = sync.OnceValue(func() block.Signature { return k.key.Sign([]byte(domainSecret)) })
	var err error
	k.public, err = crypto.UnmarshalEd25519PublicKey(public[:])
	return k, err
}

// externalKey implements crypto.PrivKey for a key whose secret is outside the process.
type externalKey struct {
	key    signer.Key
	public crypto.PubKey
	secret func() block.Signature
}

func (k *externalKey) Type() pb.KeyType         { return pb.KeyType_Ed25519 }
func (k *externalKey) GetPublic() crypto.PubKey { return k.public }

func (k *externalKey) Equals(other crypto.Key) bool {
	private, isPrivate := other.(crypto.PrivKey)
	return isPrivate && private.GetPublic().Equals(k.public)
}

func (k *externalKey) Sign(message []byte) ([]byte, error) {
	signature := k.key.Sign(message)
	return signature[:], nil
}

// Raw returns what QUIC's secrets are derived from. It is the same at each start, since Ed25519 is deterministic.
func (k *externalKey) Raw() ([]byte, error) {
	secret := k.secret()
	return secret[:], nil
}
