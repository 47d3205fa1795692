package abcisoak

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	"github.com/decred/dcrd/dcrec/secp256k1/v4/ecdsa"
	"golang.org/x/crypto/ripemd160" //lint:ignore SA1019 the SDK's addresses need it
	"google.golang.org/protobuf/encoding/protowire"
)

// account is an account of a Cosmos SDK chain whose key the test has. A chain's program takes too long to sign thousands of transfers.
type account struct {
	number  uint64
	key     *secp256k1.PrivateKey
	address string
}

func newAccount(prefix string, number uint64) account {
	seed := sha256.Sum256(binary.BigEndian.AppendUint64(nil, number))
	key := secp256k1.PrivKeyFromBytes(seed[:])
	inner, outer := sha256.Sum256(key.PubKey().SerializeCompressed()), ripemd160.New()
	outer.Write(inner[:])
	return account{number, key, bech32(prefix, outer.Sum(nil))}
}

// transfer returns a signed bank transfer without a fee.
func (a account) transfer(to string, amount int, sequence uint64) []byte {
	const signDirect, gas = 1, 200_000
	send := proto(a.address, to, proto(denom, strconv.Itoa(amount)))
	body := proto(proto("/cosmos.bank.v1beta1.MsgSend", send))
	key := proto("/cosmos.crypto.secp256k1.PubKey", proto(a.key.PubKey().SerializeCompressed()))
	auth := proto(proto(key, proto(proto(uint64(signDirect))), sequence), proto(nil, uint64(gas)))
	digest := sha256.Sum256(proto(body, auth, chainID, a.number))
	return proto(body, auth, ecdsa.SignCompact(a.key, digest[:], true)[1:])
}

// proto returns a protobuf message with the values in the fields 1, 2 and so on. It omits nil and 0.
func proto(values ...any) (m []byte) {
	for i, value := range values {
		switch id := protowire.Number(i + 1); v := value.(type) {
		case uint64:
			if v != 0 {
				m = protowire.AppendVarint(protowire.AppendTag(m, id, protowire.VarintType), v)
			}
		case string, []byte:
			m = protowire.AppendBytes(protowire.AppendTag(m, id, protowire.BytesType), fmt.Appendf(nil, "%s", v))
		}
	}
	return m
}

// bech32 encodes 20 bytes as BIP 173 specifies.
func bech32(prefix string, data []byte) string {
	const alphabet = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
	words := make([]byte, len(data)*8/5+6)
	for bit := range 8 * len(data) {
		words[bit/5] |= data[bit/8] >> (7 - bit%8) & 1 << (4 - bit%5)
	}
	checked := make([]byte, 2*len(prefix)+1)
	for i, c := range []byte(prefix) {
		checked[i], checked[len(prefix)+1+i] = c>>5, c&31
	}
	sum := uint32(1)
	for _, w := range append(checked, words...) {
		top := sum >> 25
		sum = sum&0x1ffffff<<5 ^ uint32(w)
		for i, g := range []uint32{0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3} {
			sum ^= g * (top >> i & 1)
		}
	}
	for i := range 6 {
		words[len(words)-1-i] = byte((sum ^ 1) >> (5 * i) & 31)
	}
	for i, w := range words {
		words[i] = alphabet[w]
	}
	return prefix + "1" + string(words)
}
