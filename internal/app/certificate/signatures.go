package certificate

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
)

const (
	domainOutcome  block.Domain = "grapevine outcome 1\x00"
	domainSnapshot block.Domain = "grapevine state snapshot 1\x00"
)

// Statement is what an orderer signs.
type Statement struct {
	domain  block.Domain
	content []byte
}

// OfOutcome returns the statement that a block has an outcome.
func OfOutcome(o Outcome) Statement { return Statement{domainOutcome, o.Bytes()} }

// OfSnapshot returns the statement that the manifest with a hash describes a correct snapshot.
func OfSnapshot(manifest block.ID) Statement { return Statement{domainSnapshot, manifest[:]} }

// Sign signs the statement for a network.
func (s Statement) Sign(key sig.Key, network block.ID) block.Signature {
	return key.Sign(s.domain, network, s.content)
}

// IsSignedBy reports whether a signature is valid.
func (s Statement) IsSignedBy(key block.PublicKey, network block.ID, signature block.Signature) bool {
	return sig.Verify(key, s.domain, network, s.content, signature)
}

// Collect adds the valid signatures of the rules' orderers to a list. It verifies only those that the list lacks.
func (s Statement) Collect(rules *chain.Rules, into, from Signatures) {
	for key, signature := range from {
		_, isKnown := into[key]
		if !isKnown && rules.IsOrderer(key) && s.IsSignedBy(key, rules.Network, signature) {
			into[key] = signature
		}
	}
}

// IsCertified reports whether a quorum of the rules' orderers has signed the statement. It ignores all other signatures.
func (s Statement) IsCertified(rules *chain.Rules, signatures Signatures) bool {
	valid := Signatures{}
	s.Collect(rules, valid, signatures)
	return len(valid) >= rules.Threshold
}

// Signatures is a signature list. It has at most block.MaxSigners entries.
type Signatures map[block.PublicKey]block.Signature

const entrySize = len(block.PublicKey{}) + len(block.Signature{})

// MaxSignaturesSize is the limit of an encoded signature list, in bytes.
const MaxSignaturesSize = block.MaxSigners * entrySize

func compareKeys(a, b block.PublicKey) int { return bytes.Compare(a[:], b[:]) }

// Bytes returns the canonical encoding.
func (s Signatures) Bytes() (raw []byte) {
	for _, key := range slices.SortedFunc(maps.Keys(s), compareKeys) {
		signature := s[key]
		raw = append(raw, key[:]...)
		raw = append(raw, signature[:]...)
	}
	return raw
}

// DecodeSignatures decodes a signature list from all of raw. It verifies no signature.
func DecodeSignatures(raw []byte) (Signatures, error) {
	if len(raw)%entrySize != 0 || len(raw) > MaxSignaturesSize {
		return nil, fmt.Errorf("%w signature list: %d bytes, want up to %d entries of %d",
			block.ErrMalformed, len(raw), block.MaxSigners, entrySize)
	}

	signatures := Signatures{}
	var previous block.PublicKey
	for entry := range slices.Chunk(raw, entrySize) {
		key := block.PublicKey(entry)
		if compareKeys(previous, key) >= 0 {
			return nil, fmt.Errorf("%w signature list: its keys do not ascend", block.ErrMalformed)
		}
		signatures[key] = block.Signature(entry[len(key):])
		previous = key
	}
	return signatures, nil
}
