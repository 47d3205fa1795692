// Package certificate has what orderers sign about an application: the outcome of a block, and the manifest of a snapshot.
//
// This package is for contributors.
//
// A certificate is such a statement with the signatures of as many orderers as a block needs. It stands beside the chain, and no
// block depends on it. docs/spec/state.md specifies the bytes.
package certificate

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"

	"grapevine/block"
)

// MaxHash is the limit of an application's hash in bytes. It equals app.MaxHash.
const MaxHash = 64

// State identifies an application's state after a block.
type State struct {
	Height uint64
	Block  block.ID
	Hash   []byte
}

// Equal reports whether two states are the same.
func (s State) Equal(other State) bool {
	return s.Height == other.Height && s.Block == other.Block && bytes.Equal(s.Hash, other.Hash)
}

func (s State) appendTo(raw []byte) []byte {
	raw = binary.BigEndian.AppendUint64(raw, s.Height)
	raw = append(raw, s.Block[:]...)
	raw = append(raw, byte(len(s.Hash)))
	return append(raw, s.Hash...)
}

// Outcome is what all replicas must agree on after a block.
type Outcome struct {
	State   State
	Results block.ID // the Merkle root of the transactions' results
}

// ResultID returns the leaf of the results root for a transaction's result.
func ResultID(tx block.ID, code uint32, data []byte) block.ID {
	h := sha256.New()
	h.Write(tx[:])
	h.Write(binary.BigEndian.AppendUint32(nil, code))
	h.Write(data)
	return block.ID(h.Sum(nil))
}

// Equal reports whether two outcomes are the same.
func (o Outcome) Equal(other Outcome) bool {
	return o.State.Equal(other.State) && o.Results == other.Results
}

// Digest returns the hash by which people compare outcomes.
func (o Outcome) Digest() block.ID { return sha256.Sum256(o.Bytes()) }

// Bytes returns the canonical encoding.
func (o Outcome) Bytes() []byte { return append(o.State.appendTo(nil), o.Results[:]...) }

// DecodeOutcome decodes an outcome from all of raw.
func DecodeOutcome(raw []byte) (Outcome, error) {
	d := decoder{rest: raw}
	outcome := Outcome{State: d.state(), Results: d.id()}
	return outcome, d.end("outcome")
}
