// Package fresh is the protocol core for fresh blocks. It decides how a peer learns of a block, relays the
// announcement, fetches the transactions that are missing in its pool, and pulls announcements that it has missed.
//
// The package is for dissemination/protocol. docs/spec/blocks.md specifies the protocol. It is rumor mongering backed by
// anti-entropy (Demers et al., "Epidemic Algorithms for Replicated Database Maintenance", PODC 1987, §1.3 and §1.4). The rumor is
// a compact block (BIP 152).
//
// Begin with push.go, the push to random neighbours, and pull.go, the periodic pull of digests.
//
// Invariants (invariants.go has those of the state):
//
//   - A block's announcement is relayed at most once (infect and die), and at most once along its tree, after the driver has
//     verified its header.
//   - With one orderer, a peer knows at most one block for each height above the tip. A second header is evidence against the
//     orderer, which the driver handles. With several, the driver admits the blocks (seals.go).
//   - The blocks above the next height take a bounded number of bytes (room.go).
//   - For each block at most one request is under way. Requests that have timed out do not count, but their late answers are
//     still used. Every request from a peer is answered with transactions or a refusal.
//   - Full transaction IDs are served only after the body has been verified. A transaction is served as soon as it matches
//     its short ID in the block.
//
// In a large network, a small block whose transactions the pools lack travels along a tree instead (tree.go).
//
// The announcement of a coded block consists of its header and the Merkle cap of its body. Package spread obtains the
// ID list and the body.
//
// An Engine keeps the blocks, whose life cycle Stage documents, and answers neighbours. It leaves the other jobs to an announcer, a
// fetcher and a puller, which have their own state and share a view of the neighbours and blocks.
//
// The engine is sans-IO: one goroutine owns the engine, passes events and the current time to its methods, and
// carries out its effects. The engine knows IDs, indexes, counts and sizes, while the driver keeps the bytes.
package fresh
