// Package events is the event world: a discrete-event simulation of the protocol cores of all
// peers in virtual time. It is deterministic: the same scenario and seed give the same trace, bit
// for bit. Times are whole nanoseconds and rates are whole bits a second. Every random choice
// comes from the seed, and the code never iterates over a map.
//
// This package is for people who test networks or study gossip protocols.
//
// The network (links.go, flow.go): each peer has an access link with an upload and a download
// side. The peer's connections share each side by fair queueing, or in one drop-tail queue (droptail.go). Between two peers there is a
// latency, and packets may be lost. A connection has QUIC's pacing, congestion window and
// retransmission, and datagrams for the pieces of package fec (pieces.go). In large networks the peers take turns
// within short windows of time (windows.go).
//
// The nodes (drivers.go, peer.go): a driver does what a node's driver does around its core. All
// signatures are valid, and disk writes take no time. There is a driver for
// dissemination/protocol, and one for Fabric's gossip. Messages have the sizes of the real
// encoding (message.Size, which a test compares with it). If there are several orderers, they also
// run the core of internal/ordering/bft or of ordering/raft (orderers.go).
//
// Users' transactions (users.go, txs.go): with a tx_rate each peer also has a pool (txpool.go), and runs the cores
// that admit (intake.go), send and reconcile (poolsync.go) transactions. The orderers cut blocks from their pools
// (cutter.go). GossipSub is a model (gossip.go). Without a tx_rate the scenario says how warm the pools are (Plan.Warm).
//
// The traffic is that of the encoded messages and keepalives, plus 72 bytes for each datagram.
//
// The model makes these simplifications:
//
//   - Data is lost in units of 4 or 8 KiB instead of single packets. A congested link delays data, whereas a real CoDel queue would
//     drop it. Acknowledgements and idle control traffic never wait in queues.
//   - Transaction pools are unlimited, and transactions never expire. A peer refuses requests only by a node's admission control.
//     Blocks and watched batches take transactions in order of arrival, whereas the sources of a node's pool take turns.
//   - Each datagram has a packet of its own. Slow start is paced like congestion avoidance, whereas quic-go paces it faster.
//     A stalled connection recovers after computed times (stall.go).
//   - An orderer never spreads a block again that it knows already. A node does so while it waits for votes, if it lacks the shards.
//   - To model gossip, each peer floods transactions to 3 or 4 neighbours in a random connected mesh. This produces more copies and a
//     lower p99 latency than real GossipSub.
//
// The simulation omits processor time, the bytes of handshakes, name resolution, and the routing of packets.
package events
