// Package spread is the protocol core for coded blocks. A coded block has two parts: the list of short transaction
// IDs, and the body. This package distributes both parts as shards. Each part has a Merkle root in the signed header
// (packages block and coding).
//
//	producer            a relay                          all other peers
//	   │ Shards, relay ─────▶│ Shards ────────────────────────▶│   each leaf goes to one relay,
//	   │◀── ShardsAck ───────│                                 │   which relays it at once
//	   │                     :                                 │   any k symbols rebuild the part
//	   │◀── BlockComplete ─────────────────────────────────────│   with pool misses and late leaves
//	   :                                                       :
//	   │◀── MissingShards ─────────────────────────────────────│   at intervals until then
//	   │ Shards, relay ─▶ other relays ── Shards ─────────────▶│   more parity, if many peers lack leaves
//
// In a full mesh, the producer sends each leaf to one relay, and this relay sends the leaf to every other peer. So the
// producer and each relay upload about one body. Turbine (Solana) and Alpenglow's Rotor distribute blocks in the same
// way. Losses that the parity covers need no request. For larger losses the producer sends more parity. It also finds
// relays that withhold shards, since only the producer knows which relay has received which leaf (extra.go).
// New relays, and those whose leaves reach nobody, have to pass a probe before cold blocks depend on them (probation.go).
//
// How much the producer sends depends on the pools. If most peers probably lack the transactions, the block is cold:
// the producer sends all data and some parity. If the transactions are in most pools, the block is warm: the producer
// sends the ID list, and enough parity to replace the transactions that are missing in the pools. All peers get the
// same parity, as in Bitcoin FIBRE. The producer estimates the number of missing transactions from the age of the
// transactions in its own pool, and from the number of symbols that peers' pools lacked in the last blocks
// (source.go).
//
// If the network is not a full mesh, each leaf travels along the tree of its stripe (stripes.go). Each of several
// orderers has trees of its own (forest.go). A peer requests overdue leaves from its neighbours.
// Peers advertise their routes (advertise.go), and move to better parents after they have lost one (improve.go).
// A link whose end is planned stays in use until its stripes have moved (handover.go).
// A small body travels only along stripes whose first relays are near the producer, unless it belongs to a stream
// of blocks, which is sent with fewer bytes (stream.go).
// In a full mesh, leaves are overdue after some time without new shards (repair.go):
//
//	producer       root of a stripe       a parent                  a child
//	   │ Shards, striped ──▶│ Shards ───────▶│ Shards ─────────────────▶│
//	   │◀── ShardsAck ──────│                │                          │
//	   :                    :                │◀── Graft ────────────────│   to the parent of least latency
//	   :                    :                │ Stripes ────────────────▶│   latencies, to the neighbours
//	   │◀── MissingShards ─────────────────────────────────────────────│   to all neighbours, if leaves are overdue
//	   :                                     │ AvailableShards ────────▶│   followed by GetShards, and a Graft
//
// Invariants:
//
//   - A peer relays a leaf once. In a full mesh, it relays the leaves that the producer has sent to it as a relay. In stripes,
//     it relays every leaf that is new.
//   - Leaves of a known block reach the core only after they have been verified against the root in its header.
//   - Every request is answered with leaves or a refusal. A peer is not asked again for leaves that it may still send,
//     except by one of several orderers whose block makes too little progress (rescue.go).
//   - The producer sends no faster than relays acknowledge shards (pacer.go). Shards that a relay does not acknowledge go to
//     another relay.
//
// The core is sans-IO, as package fresh is: one goroutine owns the core and passes the current time to its methods.
// The core works with the indexes of leaves. The bytes of leaves are attachments, which the core relays unchanged.
package spread
