// Package proof proves that a transaction is in a block of a network. Whoever has the network's genesis can verify a proof without a
// connection to a peer, even after all peers have deleted the block.
//
//	genesis ──▶ closing blocks ──▶ head ───────────▶ block ──────────▶ transaction
//	            each signed by     signed by the     in the history    in the block's
//	            the set before     current set       of the head       TxRoot
//
// The head is a block whose signatures prove all blocks below it. In networks with headers of versions 1 and 2, which have no history,
// the head is the transaction's own block.
//
// A Result proves what the network's application has made of a transaction. It has the orderers' signatures of the block's outcome in
// place of a head, and docs/spec/state.md specifies it.
//
// The package is for programs that verify proofs. docs/spec/formats.md specifies the format, and docs/spec/validity.md the
// verification. testdata/vectors.json has proofs with what they prove, and testdata/verify.py is a second implementation.
package proof
