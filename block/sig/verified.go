package sig

import (
	"crypto/sha256"
	"encoding/binary"
	"sync/atomic"

	"grapevine/block"
)

// The same signature of an orderer reaches a peer several times: in the announcements of several neighbours, or as a vote and then in a
// seal. So the last valid ones are remembered. Those of transactions are not, since the pool does that.
var verified [1024]atomic.Pointer[fingerprint]

// fingerprint is the hash of all that the validity of a signature depends on.
type fingerprint [sha256.Size]byte

func fingerprintOf(pub block.PublicKey, d block.Domain, genesis block.ID, content []byte, s block.Signature) fingerprint {
	var room [512]byte // enough for headers and votes
	return sha256.Sum256(block.SigningBytes(append(append(room[:0], pub[:]...), s[:]...), d, genesis, content))
}

func (f fingerprint) slot() *atomic.Pointer[fingerprint] {
	return &verified[int(binary.BigEndian.Uint16(f[:]))%len(verified)]
}

func (f fingerprint) isVerified() bool {
	last := f.slot().Load()
	return last != nil && *last == f
}

// verifyOnce is verifyAll, and leaves out the signatures that it has found valid before.
func verifyOnce(d block.Domain, genesis block.ID, n int, get func(i int) (block.PublicKey, []byte, block.Signature)) (invalid []int) {
	var indices []int // of the other signatures
	var prints []fingerprint
	for i := range n {
		signer, content, s := get(i)
		if f := fingerprintOf(signer, d, genesis, content, s); !f.isVerified() {
			indices, prints = append(indices, i), append(prints, f)
		}
	}
	for _, k := range verifyAll(d, genesis, len(indices), func(k int) (block.PublicKey, []byte, block.Signature) { return get(indices[k]) }) {
		invalid = append(invalid, indices[k])
	}
	if len(invalid) == 0 {
		for _, f := range prints {
			f.slot().Store(&f)
		}
	}
	return invalid
}
