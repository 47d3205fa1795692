package sig

import (
	"slices"
	"testing"

	"grapevine/block"
)

// signersOf returns the arguments of VerifyAll for three signatures of a content, and counts the calls of get.
func signersOf(genesis block.ID, content []byte) (signatures []block.Signature, calls *int, get func(int) (block.PublicKey, []byte, block.Signature)) {
	keys, calls := []Key{Generate(), Generate(), Generate()}, new(int)
	for _, k := range keys {
		signatures = append(signatures, k.Sign(block.DomainSeal, genesis, content))
	}
	return signatures, calls, func(i int) (block.PublicKey, []byte, block.Signature) {
		*calls++
		return keys[i].Public(), content, signatures[i]
	}
}

func TestASignatureOfAnOrdererIsVerifiedOnce(t *testing.T) {
	_, calls, get := signersOf(block.ID{1}, []byte("block"))
	for i, want := range []int{2, 1} { // one call looks the signature up, and another verifies it
		*calls = 0
		if invalid := VerifyAll(block.DomainSeal, block.ID{1}, 1, get); invalid != nil || *calls != want {
			t.Errorf("time %d: invalid are %v, after %d calls, want %d", i+1, invalid, *calls, want)
		}
	}
}

func TestAVerifiedSignatureMakesNoOtherValid(t *testing.T) {
	genesis, content := block.ID{1}, []byte("block")
	signatures, _, get := signersOf(genesis, content)
	key, _, s := get(0)
	if !Verify(key, block.DomainSeal, genesis, content, s) {
		t.Fatal("the signature is refused")
	}
	signatures[2][40]++
	for range 2 { // a refused signature is not remembered either
		for other, isValid := range map[string]bool{
			"key":       Verify(Generate().Public(), block.DomainSeal, genesis, content, s),
			"purpose":   Verify(key, block.DomainHeader, genesis, content, s),
			"network":   Verify(key, block.DomainSeal, block.ID{2}, content, s),
			"content":   Verify(key, block.DomainSeal, genesis, []byte("clock"), s),
			"signature": Verify(key, block.DomainSeal, genesis, content, signatures[1]),
		} {
			if isValid {
				t.Errorf("valid with another %s", other)
			}
		}
		if invalid := VerifyAll(block.DomainSeal, genesis, 3, get); !slices.Equal(invalid, []int{2}) {
			t.Errorf("invalid are %v, want only 2", invalid)
		}
	}
}
