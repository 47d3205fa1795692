package chain

import (
	"encoding/binary"
	"fmt"
	"slices"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

// FreezeRequest is the administrators' request that orderers sign nothing more in their set, so that a closing block of the
// administrators can replace those that are lost. Set is the ID of the last block before the set of orderers, or the genesis ID
// for the first set.
type FreezeRequest struct {
	Set        block.ID
	Signatures map[block.PublicKey]block.Signature
}

const freezeVersion = 1

// Sign adds an administrator's signature for a network.
func (f *FreezeRequest) Sign(key sig.Key, network block.ID) {
	if f.Signatures == nil {
		f.Signatures = map[block.PublicKey]block.Signature{}
	}
	f.Signatures[key.Public()] = key.Sign(block.DomainFreeze, network, f.Set[:])
}

// Bytes returns the canonical encoding.
func (f *FreezeRequest) Bytes() []byte {
	return appendSignatures(append([]byte{freezeVersion}, f.Set[:]...), f.Signatures)
}

// DecodeFreezeRequest decodes a request from all of raw. It does not verify the signatures.
func DecodeFreezeRequest(raw []byte) (*FreezeRequest, error) {
	if len(raw) < 33 {
		return nil, fmt.Errorf("%w freeze request: %d bytes, want at least 33", block.ErrMalformed, len(raw))
	}
	if raw[0] != freezeVersion {
		return nil, fmt.Errorf("%w freeze request version %d: this software reads version %d", block.ErrUnsupported, raw[0], freezeVersion)
	}
	signatures, err := decodeSignatures(raw[33:])
	if err != nil {
		return nil, fmt.Errorf("freeze request: %w", err)
	}
	return &FreezeRequest{block.ID(raw[1:33]), signatures}, nil
}

// VerifyFreeze returns an error unless enough administrators have signed a request.
func (r *Rules) VerifyFreeze(f *FreezeRequest) error {
	if !r.Amendable() {
		return fmt.Errorf("this network has no administrators")
	}
	for key, s := range f.Signatures {
		if !slices.Contains(r.Administrators, key) || !sig.Verify(key, block.DomainFreeze, r.Network, f.Set[:], s) {
			return fmt.Errorf("the signature of %s under the request is not that of an administrator", genesis.PeerID(key))
		}
	}
	if n := len(f.Signatures); n < r.AdministratorThreshold {
		return fmt.Errorf("%d administrators have signed the request, %d must sign", n, r.AdministratorThreshold)
	}
	return nil
}

// Frozen is an orderer's signed answer to a FreezeRequest: it signs nothing more in the set. The answer names the last block that
// the orderer has signed, and the last entry and the last block in its log.
type Frozen struct {
	Orderer                  block.PublicKey
	Set                      block.ID
	SignedHeight, LastHeight uint64
	SignedID, LastID         block.ID
	Term, Index              uint64
	Signature                block.Signature
}

const (
	frozenVersion = 1
	frozenSize    = 1 + 32 + 32 + 40 + 16 + 40 + 64
)

// Sign sets the orderer and its signature.
func (f *Frozen) Sign(key sig.Key, network block.ID) {
	f.Orderer = key.Public()
	f.Signature = key.Sign(block.DomainFrozen, network, f.content())
}

// Verify reports whether the orderer has signed the answer.
func (f *Frozen) Verify(network block.ID) bool {
	return sig.Verify(f.Orderer, block.DomainFrozen, network, f.content(), f.Signature)
}

// content returns the bytes that the signature covers.
func (f *Frozen) content() []byte {
	b := append(make([]byte, 0, frozenSize), frozenVersion)
	b = append(append(b, f.Orderer[:]...), f.Set[:]...)
	b = append(binary.BigEndian.AppendUint64(b, f.SignedHeight), f.SignedID[:]...)
	b = binary.BigEndian.AppendUint64(b, f.Term)
	b = binary.BigEndian.AppendUint64(b, f.Index)
	return append(binary.BigEndian.AppendUint64(b, f.LastHeight), f.LastID[:]...)
}

// Bytes returns the canonical encoding.
func (f *Frozen) Bytes() []byte { return append(f.content(), f.Signature[:]...) }

// DecodeFrozen decodes an answer from all of raw. It does not verify the signature.
func DecodeFrozen(raw []byte) (*Frozen, error) {
	if len(raw) != frozenSize {
		return nil, fmt.Errorf("%w answer of a frozen orderer: %d bytes, want %d", block.ErrMalformed, len(raw), frozenSize)
	}
	if raw[0] != frozenVersion {
		return nil, fmt.Errorf("%w answer of a frozen orderer, version %d: this software reads version %d", block.ErrUnsupported, raw[0], frozenVersion)
	}
	return &Frozen{
		Orderer: block.PublicKey(raw[1:33]), Set: block.ID(raw[33:65]),
		SignedHeight: binary.BigEndian.Uint64(raw[65:]), SignedID: block.ID(raw[73:105]),
		Term: binary.BigEndian.Uint64(raw[105:]), Index: binary.BigEndian.Uint64(raw[113:]),
		LastHeight: binary.BigEndian.Uint64(raw[121:]), LastID: block.ID(raw[129:161]),
		Signature: block.Signature(raw[161:]),
	}, nil
}

// IsBehind reports whether the log of f ends before that of other. A recovery uses it to break ties between logs. Signed
// blocks count first: a log may have been emptied by a repair, or have got a later term from a faulty orderer.
func (f *Frozen) IsBehind(other *Frozen) bool {
	if f.SignedHeight != other.SignedHeight {
		return f.SignedHeight < other.SignedHeight
	}
	if f.Term != other.Term {
		return f.Term < other.Term
	}
	return f.Index < other.Index
}

// CanSeal reports whether orderers could still seal a block after some of them have been frozen.
func (r *Rules) CanSeal(frozen int) bool { return len(r.Orderers)-frozen >= r.Threshold }
