// Package coding implements the erasure code that divides a byte string into shards, with Merkle trees by which a receiver can
// verify each shard by itself. It is for packages block and dissemination, and for tools that check shards. docs/spec/blocks.md
// specifies the geometry, the code, the trees and the proofs.
//
// The code is that of the library Leopard-RS (Lin, Al-Naffouri, Han and Chung, "Novel Polynomial Basis With Fast Fourier
// Transform and Its Application to Reed–Solomon Erasure Codes", IEEE Transactions on Information Theory 62, 2016), in the
// implementation github.com/klauspost/reedsolomon.
//
// These are the reasons for the design:
//
//   - Symbols grow with the string, so that there are never more than 32,769 of them.
//   - Parity is at least about a third of the data. More would double the size of the transforms that rebuilding needs.
//   - A receiver may already have some items of a string, such as transactions of a block. Layout places items so that a missing
//     one affects few symbols.
//   - The proofs of a string of items would all end with the same few hashes. These are sent once, before the shards, as the
//     Merkle cap. A contiguous string has few shards, so that a cap would cost more than it saves.
package coding
