// Package baseline has the protocols that Grapevine is compared with. Its peers are libp2p hosts
// that spread blocks, and with GossipSub also transactions (Config.OnTxs). They have the same sockets as a node (Config), so they
// run on the same links. Peer speaks GossipSub (go-libp2p-pubsub). FabricPeer speaks Hyperledger
// Fabric's gossip, whose protocol core is package fabric.
//
// This package is for people who test networks or study gossip protocols.
//
// GossipSub has two variants:
//
//   - As shipped: a block is one message. The mesh has GossipSub's default degree of 6, between 5
//     and 12.
//   - Chunked: a block is a batch of messages of 16 KiB. Each neighbour receives the chunks in a
//     different order. The mesh has a degree of 4, between 3 and 6. Users can do this without any
//     change to the library.
//
// The chunked variant was chosen among 16, 64 and 128 chunks for a MiB, at degrees 3, 4 and 6. It
// is the fastest that loses no block; at degree 3 one block in twenty was incomplete.
//
// In the simulator each GossipSub peer connects to 10 other peers. In scenarios with transactions,
// GossipSub publishes each client request immediately. It publishes blocks at most every 50 ms, and
// the blocks contain the complete transactions.
//
// The comparison is about GossipSub's speed, not about overflows in a burst. So everything that
// makes GossipSub drop messages silently is disabled:
//
//   - Messages may be as large as the largest block. By default GossipSub silently drops
//     messages of more than 1 MiB.
//   - The queues to neighbours, to validation and to the subscriber have room for thousands of
//     messages, by default 32 each. Dropped counts messages that are dropped nevertheless, and
//     tests require that there are none.
//   - There is no validation and no signature. A message's ID is its hash. So a hop takes only
//     the time on the wire.
//   - There are no resource limits, and connections are never pruned.
//   - A peer dials a lost connection again every second. GossipSub leaves that to its user.
//
// All other settings are GossipSub's defaults: heartbeats of one second, IHAVE gossip, IDONTWANT
// for messages of 1 KiB and more, no peer scoring, no flood publishing.
//
// A peer accepts a block when it has all of the block's messages. GossipSub has no catch-up: it
// remembers messages for five heartbeats, and a peer that misses a block for longer never gets it.
// A peer that restarts soon after a crash may receive nothing for 30 s, until its old connections
// have timed out: the others' GossipSub ignores a second connection while the first one is open.
//
// Tests check these protocols against known results. By pushing alone, Fabric reaches 94.4 ± 2.5 of
// 100 peers. Including pulls, it sends 2.86 copies of the block per peer. The enhanced Fabric protocol
// reaches all peers, and sends 1.005 copies per peer. When peers take turns publishing, GossipSub's
// latencies are within 20 % of those from another test harness.
//
// A FabricPeer is the driver of a fabric.Peer:
//
//	streams ─ read ─▶ inbox ─▶ loop ─ Receive, Tick ─▶ fabric.Peer
//	streams ◀─ write, one for each lane ◀─ queue ◀── loop ◀─ Send, Accept ──────┘
//
// One goroutine, loop, owns the core. Its inbox is bounded, and streams are read only while the
// inbox has room. A queue holds 200 messages; further ones are dropped, as in Fabric. Streams are
// opened as soon as there is a connection. If there are two connections to a peer, the newer one
// is used, so that a restarted peer takes part at once. All peers run in one process. So the links
// carry only a message's number, padded to the message's size (Messages).
package baseline
