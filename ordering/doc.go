// Package ordering produces the blocks. Package internal/cutting decides when to cut a block, or the Cutter if a time-out is set. Solo is the
// orderer of a network with one orderer, and Replica is one of several. Lock is a file that
// prevents a Solo from signing two blocks at one height. StartupQuorum decides when an
// orderer may sign after a start.
//
// # One orderer
//
//	pool ─ pending ─▶ Cutter ─ cut ─▶ Select ─▶ draft ─▶ check ─▶ sign ─▶ Lock, synced ─▶ propose
//	                                                                                        │
//	       the pool removes its transactions ◀──── the ledger appends the block ◀───────────┘
//
// The invariants are:
//
//   - The orderer proposes a signed block only after the lock file contains the block and is
//     synced. So after a crash it proposes the same block again, and never another block at
//     the same height.
//
//   - The orderer signs no invalid block: before it signs a draft, it does all checks that
//     every peer does.
//
//   - The orderer signs nothing if its lock does not match the ledger:
//
//     last block in the lock      tip of the ledger                  what Solo does
//     height h                    the same block                     signs a block at h+1
//     height h+1                  height h, the block's parent       proposes the block again
//     any other greater height    height h                           waits for catch-up
//     lower height                height h                           waits for the operator
//     height h                    another block at height h          waits for the operator
//
//     In the last two cases the lock is an old copy, or two nodes have the same key.
//
// # Several orderers
//
//	other orderers ─ messages ─▶ core ─ wants a draft ─▶ Cutter, Select, draft, check, sign ─▶ Blocks.Spread
//	                            │  │  │
//	     log file ◀── Persist ──┘  │  └─ Seal ─▶ Blocks.Seal
//	                               └─ wants a block ─▶ fetch, check
//
// The rules name the protocol. BFT tolerates orderers that do anything, as long as they are fewer than a third: see the package comment of
// internal/bft. Raft tolerates only crashes, and remains for the networks that have it: see package raft. The goroutine of
// Replica.Run owns the protocol's core, and carries out its effects. Only writes to the log, checks of blocks and their dissemination run
// in other goroutines. A program can replace the Replica by a Consensus of its own.
package ordering
