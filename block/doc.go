// Package block defines the data that a Grapevine network agrees on: transactions, headers, blocks and seals, their canonical
// encodings, their hashes, and all checks that need no other data (stateless validation). It is for every program that builds
// transactions or reads blocks. Package block/sig signs and verifies them, and package chain checks what depends on the chain.
//
// A decoder refuses all bytes that its encoder would not produce, so an ID identifies exactly one byte string. Only transactions
// of KindPayload are for applications.
//
// docs/spec/formats.md specifies the encodings and hashes, and docs/spec/validity.md the checks.
package block
