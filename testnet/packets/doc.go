// Package packets is the packet world: it runs complete nodes, with the real libp2p and QUIC,
// on simulated links in virtual time.
//
// This package is for people who test networks or study gossip protocols.
//
//	scenario.Plan ──▶ Run ══ child process ════════▶ Child ─ testing.Main ─ synctest.Test ─ play
//	outcome, error ◀──────── gob on its stdout ◀────────────────────────────────────────────┘
//
//	play: schedule.Schedule determines when events are due, and world carries them out
//	        ├── peerSet: nodes (node.Node: grapevine)
//	        │            gossip (baseline.FabricPeer: fabric, fabric-enhanced;
//	        │                    baseline.Peer: gossipsub, gossipsub-chunked)
//	        └── network: simnet, and a port for every peer: partitions, losses, rates, traffic counts
//
// A scenario's time begins eleven seconds after the initial peers have their connections. Up
// to 128 nodes form a full mesh; in a larger network each node has at least 64 neighbours.
// Peers that speak Fabric's gossip have as many neighbours, selected before the run. Each GossipSub
// peer dials ten others.
//
// The simulation:
//
//   - A link has an upload and a download rate, each behind a queue with FQ-CoDel (simnet).
//     Between two links there is a latency, with jitter that never reorders packets.
//   - The receiver drops lost packets behind its link. When a fault makes the sender lose
//     packets, the sender drops them before its link. The seed determines the losses.
//   - A partition drops packets at both sides, packets in flight included.
//   - The fault slow replaces the peer's link. Packets in the queue towards the peer are lost.
//   - A crashed peer is silent at once; its goroutines end soon after. A restarted peer is a
//     new node with the old ledger and an empty pool.
//   - Ledgers are in memory: a block is durable when it is accepted. Computation takes no
//     virtual time, and neither do signatures.
//   - Several orderers are the nodes' own. They keep their files in a temporary directory over a
//     crash, and so do other peers that crash. A planned block's transactions go to the leader
//     when the block is due, and again to each later leader until the block is made.
//
// Traffic is the UDP payload at each peer's packet connection. Counting begins just before
// the first block (with tx_rate: the first transaction) and ends a second after the last
// acceptance. Packets that a partition stops do not count as sent; lost packets do.
//
// Two runs with the same seed are similar and not identical: the seed controls neither the
// order of goroutines nor libp2p's random choices. So an outcome of this world has no trace.
//
// A run of a hundred nodes with two blocks of 1 MiB takes 4.5 GB and 100 s on two shared
// cores. Half of the time goes into connecting the full mesh. With GOGC=300 in the
// environment the run takes 6.5 GB and 75 s.
//
// A GossipSub peer accepts a block when it has all of the block's messages. Its height is the
// highest one up to which no block is missing, so its height never grows past a missed block. Its
// hops are unknown. With a tx_rate it also publishes its clients' transactions (baselinetxs.go). A peer that speaks Fabric's gossip accepts blocks in order and keeps its
// chain over a crash. It has no pool: its blocks have a size and no transactions.
package packets
