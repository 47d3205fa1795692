package block

import (
	"encoding/hex"
	"fmt"
)

// ID is a SHA-256 hash that identifies a transaction, a block or a network.
type ID [32]byte

// String returns the ID as 64 hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Short returns the first eight hexadecimal digits, for display.
func (id ID) Short() string { return hex.EncodeToString(id[:4]) }

// IsZero reports whether all bytes of the ID are zero. In practice no hash has this value.
func (id ID) IsZero() bool { return id == ID{} }

// MarshalText implements encoding.TextMarshaler. The text is that of String.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	parsed, err := ParseID(string(text))
	if err == nil {
		*id = parsed
	}
	return err
}

// ParseID parses 64 hexadecimal digits.
func ParseID(s string) (ID, error) {
	var id ID
	if len(s) != 2*len(id) {
		return ID{}, fmt.Errorf("ID %q has %d characters: want 64 hexadecimal digits", s, len(s))
	}
	if _, err := hex.Decode(id[:], []byte(s)); err != nil {
		return ID{}, fmt.Errorf("ID %q: want 64 hexadecimal digits: %w", s, err)
	}
	return id, nil
}

// ShortDigits is the number of digits that ID.Short returns, and the minimum length of an abbreviated ID.
const ShortDigits = 8

// ParsePrefix parses an abbreviated ID. It must have 8 to 64 hexadecimal digits, and their number must be even.
func ParsePrefix(s string) ([]byte, error) {
	if len(s) < ShortDigits || len(s) > 2*len(ID{}) || len(s)%2 != 0 {
		return nil, fmt.Errorf("ID %q has %d characters: want 64 hexadecimal digits, or the first 8 or more of them, an even number", s, len(s))
	}
	prefix, err := hex.DecodeString(s)
	if err != nil {
		return nil, fmt.Errorf("ID %q: want hexadecimal digits: %w", s, err)
	}
	return prefix, nil
}

// PublicKey is a raw Ed25519 public key.
type PublicKey [32]byte

// String returns the key as 64 hexadecimal digits.
func (k PublicKey) String() string { return hex.EncodeToString(k[:]) }

// Signature is a raw Ed25519 signature.
type Signature [64]byte

// Domain is the purpose of a signature (domain separation): a signature is valid only for its domain. Each domain is a
// constant string that ends with a zero byte, so that no domain is a prefix of another.
type Domain string

// The domains of signatures. All signed bytes begin with the domain and the genesis ID, so that a
// signature is valid only in one network.
const (
	DomainTx       Domain = "grapevine transaction 1\x00"
	DomainHeader   Domain = "grapevine header 1\x00"
	DomainRecord   Domain = "grapevine member record 1\x00"
	DomainTags     Domain = "grapevine member tags 1\x00"
	DomainManifest Domain = "grapevine manifest 1\x00"
	DomainEvidence Domain = "grapevine evidence 1\x00"

	DomainSeal              Domain = "grapevine seal 1\x00"
	DomainAdministratorSeal Domain = "grapevine administrator seal 1\x00"
	DomainChange            Domain = "grapevine configuration change 1\x00"
	DomainFreeze            Domain = "grapevine freeze 1\x00"
	DomainFrozen            Domain = "grapevine frozen 1\x00"
	DomainVote              Domain = "grapevine vote 1\x00"
)

// SigningBytes appends the bytes that a signature covers to out: domain ‖ genesis ‖ content.
func SigningBytes(out []byte, d Domain, genesis ID, content []byte) []byte {
	out = append(out, d...)
	out = append(out, genesis[:]...)
	return append(out, content...)
}
