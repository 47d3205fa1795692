// Package block defines the data that a Grapevine network agrees on: transactions,
// headers and blocks, their canonical encodings, their hashes, and all checks that
// need no other data (stateless validation).
//
// # Formats
//
// All integers are big-endian. Every format begins with its version. Encodings are
// canonical: a decoder refuses all bytes that its encoder would not produce. So an ID
// identifies exactly one byte string.
//
// Transaction, version 1, 118 bytes and the payload:
//
//	offset  size  field
//	     0     1  version = 1
//	     1     1  kind: 0 payload, 1 configuration, 2 marker
//	     2    32  sender's Ed25519 public key
//	    34     8  nonce, chosen freely by the sender
//	    42     8  expiry: the last height at which a block may include the transaction; not 0.
//	              Configuration transactions do not expire, and have 2⁵³ - 1
//	    50     4  payload length n
//	    54     n  payload
//	  54+n    64  signature over DomainTx ‖ genesis ID ‖ bytes 0 … 54+n
//
// The transaction ID is the SHA-256 of all of these bytes. Only kind 0 is for applications. If the
// network's rules have a list of writers, it is valid only if its sender is in the list. A marker
// has no payload, and is valid only if its sender is an orderer of BFT.
//
// Header. In networks whose rules can change it has version 3 and 263 bytes. In other networks
// with erasure coding it has version 2 and 230 bytes, and without erasure coding version 1 and
// 222 bytes:
//
//	offset  size  field
//	     0     1  version
//	     1    32  genesis ID
//	    33     4  number of configuration changes below this block; 0: the rules of the genesis
//	    37     8  height, 1 for the first block
//	    45    32  parent's ID; at height 1 the genesis ID
//	    77     8  time, nanoseconds since 1970, greater than the parent's
//	    85     4  transaction count, at least 1
//	    89     4  body size in bytes
//	    93    32  Merkle root of the transaction IDs
//	   125    32  hash of the list of short IDs; with coding the Merkle root of the list's shards
//	   157     1  coding: 0 none; 1 Reed–Solomon, which networks with coding use for bodies
//	              of more than 8 KiB, and for no others
//	   158    32  Merkle root of the body's shards, zero without coding
//	   190     4  number of symbols in the padded body, zero without coding; from version 2 on
//	   194     4  size of the list in bytes, zero without coding; from version 2 on
//	   198    32  root of the history; version 3 only
//	   230     1  flags: 1 for a closing block, otherwise 0; version 3 only
//	  last    32  producer's Ed25519 public key
//
// The block ID is the SHA-256 of the header. A signed header is the header and
// the producer's 64-byte signature over DomainHeader ‖ genesis ID ‖ header: 286,
// 294 or 327 bytes. A block is a signed header and its body: the concatenated transactions,
// which are self-delimiting.
//
// A closing block has one transaction, of kind configuration. The next block has other rules.
// Package chain defines the payload.
//
// The history is the Merkle tree over the IDs of all blocks below the header. So a header proves
// every block below it.
//
// Seal, version 1, 10 bytes and the signatures. With several orderers, the producer's signature
// only proposes a block. A seal makes the block and all blocks below it final:
//
//	offset  size  field
//	     0     1  version = 1
//	     1     1  kind: 1 signed by orderers, 2 signed by administrators
//	     2     8  the signers: bit i, of value 2^i, is set for the signer with index i in the rules
//	    10  64×n  signatures, in the order of the bits, over DomainSeal or
//	              DomainAdministratorSeal ‖ genesis ID ‖ block ID
//
// With coding, the list and the body are also sent as shards (package coding). The body is padded
// so that each transaction begins at the start of a symbol or lies within one symbol. The list
// contains the short IDs, and then the sizes of the transactions in bytes with run-length encoding.
// Each run is a count and a size, both as protobuf varints in their shortest form. Two successive
// runs must have different sizes. The transactions determine both roots: a block with other roots
// is invalid.
//
// # Hashes
//
// The Merkle trees over transactions and over blocks are defined in RFC 6962 §2.1. The hash of a leaf is
// SHA-256(0x00 ‖ ID), and that of a node SHA-256(0x01 ‖ left ‖ right), so that no leaf has
// the hash of a node. A block with a duplicate transaction is invalid.
//
// A short ID has 48 bits of the SipHash-2-4 of the transaction ID, as in BIP 152. The key is
// the first 16 bytes of SHA-256(domainShortKey ‖ parent ID ‖ height ‖ transaction root), so
// that nobody can search for colliding transactions before the block exists. In the list each
// short ID has 6 bytes, little-endian. The header commits to the list, so that a relay cannot
// change it: by SHA-256(domainShortList ‖ list), or with coding by the Merkle root of the
// list's shards.
package block
