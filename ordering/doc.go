// Package ordering produces the blocks. Package internal/ordering/cutting decides when to cut a block, or the Cutter if a time-out is set. Solo is the
// orderer of a network with one orderer, and Replica is one of several. Lock is a file that
// prevents a Solo from signing two blocks at one height. StartupQuorum waits for other peers after a start.
// Package internal/ordering/clearance gives the whole argument for when an orderer may sign.
//
// # One orderer
//
//	pool ─ pending ─▶ Cutter ─ cut ─▶ Select ─▶ draft ─▶ check ─▶ sign ─▶ Lock, synced ─▶ propose
//	                                                                                        │
//	       the pool removes its transactions ◀──── the ledger appends the block ◀───────────┘
//
// The orderer signs no invalid block, proposes a signed block only after the lock file contains it and is synced, and signs
// nothing while its lock does not match the ledger.
//
// # Several orderers
//
//	other orderers ─ messages ─▶ core ─ wants a draft ─▶ Cutter, Select, draft, check, sign ─▶ Blocks.Spread
//	                            │  │  │
//	     log file ◀── Persist ──┘  │  └─ Seal ─▶ Blocks.Seal
//	                               └─ wants a block ─▶ fetch, check
//
// The rules name the protocol. BFT tolerates orderers that do anything, as long as they are fewer than a third: see package
// internal/ordering/bft. Raft tolerates only crashes, and remains for the networks that have it: see package raft. The goroutine of
// Replica.Run owns the protocol's core, and carries out its effects. Only writes to the log, checks of blocks and their dissemination run
// in other goroutines. A program can replace the Replica by a Consensus of its own.
//
// The package is for package node, and for programs that bring their own consensus. docs/spec/ordering.md specifies the
// protocols, and docs/spec/storage.md the files.
package ordering
