package proof

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha512"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"github.com/oasisprotocol/curve25519-voi/curve"
	"github.com/oasisprotocol/curve25519-voi/curve/scalar"

	"grapevine/block"
	"grapevine/chain"
)

// oddSignature describes a signature that no ordinary signer makes, and on which verifiers of Ed25519 disagree.
type oddSignature struct {
	about      string
	secret     uint64 // the scalar of the key
	keyTorsion int    // index in curve.EIGHT_TORSION of the point that is added to the key
	rTorsion   int    // the same for R
	neutralR   string // if not empty: R is the neutral point, in this encoding
	largeS     bool   // the group's order is added to S
}

var validSignatures = []oddSignature{
	{about: "the signature's R has a component of order 8", secret: 5, rTorsion: 1},
	{about: "the sender's key has a component of order 8", secret: 5, keyTorsion: 1},
	{about: "the signature's R is encoded with y = p + 1", secret: 5, neutralR: "ee" + strings.Repeat("ff", 30) + "7f"},
	{about: "the signature's R is encoded with x = -0", secret: 5, neutralR: "01" + strings.Repeat("00", 30) + "80"},
}

var invalidSignatures = []oddSignature{
	{about: "the sender's key is the neutral point"},
	{about: "the sender's key has order 8", keyTorsion: 1},
	{about: "the signature's S is not below the group's order", secret: 5, largeS: true},
}

// sign returns a transaction with the signature, and whether the standard library, which follows OpenSSL, accepts it.
func (o oddSignature) sign(t *testing.T, network block.ID, nonce uint64) (tx *block.Tx, cofactorless bool) {
	t.Helper()
	encode := func(s *scalar.Scalar, torsion int) []byte {
		p := curve.NewEdwardsPoint().MulBasepoint(curve.ED25519_BASEPOINT_TABLE, s)
		return curve.NewCompressedEdwardsY().SetEdwardsPoint(p.Add(p, curve.EIGHT_TORSION[torsion]))[:]
	}
	a, r := scalar.NewFromUint64(o.secret), scalar.NewFromUint64(7)
	encodedR := encode(r, o.rTorsion)
	if o.neutralR != "" {
		r, encodedR = scalar.New(), decodeHex(t, o.neutralR)
	}
	f := block.TxFields{Sender: block.PublicKey(encode(a, o.keyTorsion)), Nonce: nonce, Expiry: 1000, Payload: []byte("odd")}
	message := block.SigningBytes(nil, block.DomainTx, network, f.UnsignedBytes())
	hash := sha512.Sum512(slices.Concat(encodedR, f.Sender[:], message))
	k, err := scalar.NewFromBytesModOrderWide(hash[:])
	if err != nil {
		t.Fatal(err)
	}
	s, err := k.Add(k.Mul(k, a), r).MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	if o.largeS {
		carry := 0
		for i, b := range decodeHex(t, "edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010") {
			carry += int(s[i]) + int(b)
			s[i], carry = byte(carry), carry>>8
		}
	}
	signature := slices.Concat(encodedR, s)
	return f.WithSignature(block.Signature(signature)), ed25519.Verify(f.Sender[:], message, signature)
}

// oddVectors returns a proof for each signature. Valid ones are chosen such that a cofactorless verifier refuses them.
func oddVectors(t *testing.T, signatures []oddSignature, valid bool) (vectors []vector) {
	t.Helper()
	for _, o := range signatures {
		w := newWorld(t, amendable())
		w.verified.Tx = func(*block.Tx) bool { return !valid }
		tx, cofactorless := o.sign(t, w.genesis.ID(), 0)
		for valid && cofactorless {
			tx, cofactorless = o.sign(t, w.genesis.ID(), tx.Nonce+1)
		}
		w.append(tx)
		vectors = append(vectors, newVector(o.about, w.genesis, w.prove(1, 1, 0)))
	}
	return vectors
}

// Both implementations refuse the signatures that the chain refuses.
func TestInvalidSignatures(t *testing.T) {
	for _, v := range readVectors(t, holdVectors(t, "testdata/invalid.json", oddVectors(t, invalidSignatures, false))) {
		t.Run(v.About, func(t *testing.T) {
			p, err := Decode(decodeHex(t, v.Proof))
			if err != nil {
				t.Fatal(err)
			}
			if err := p.Verify(chain.AtGenesis(newWorld(t, amendable()).genesis)); err == nil || !strings.Contains(err.Error(), "wrong signature") {
				t.Errorf("the signature %s: %v", hex.EncodeToString(p.Tx.Signature[:]), err)
			}
			if out, err := runPython(t, v.Genesis, p.Text()); err == nil || !bytes.Contains(out, []byte("wrong signature of the sender")) {
				t.Errorf("the second implementation printed %s, %v", out, err)
			}
		})
	}
}
