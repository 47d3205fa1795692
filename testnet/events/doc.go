// Package events is the event world: a discrete-event simulation of the protocol cores of all
// peers in virtual time. It is deterministic: the same scenario and seed give the same trace, bit
// for bit. Times are whole nanoseconds and rates are whole bits a second. Every random choice
// comes from the seed, and the code never iterates over a map.
//
// The network (links.go, flow.go): each peer has an access link with an upload and a download
// side. The peer's connections share each side by fair queueing. Between two peers there is a
// latency, and packets may be lost. A connection has QUIC's pacing, congestion window and
// retransmission. In large networks the peers take turns within short windows of time (windows.go).
//
// The nodes (drivers.go, peer.go): a driver does what a node's driver does around its core. All
// signatures are valid, and disk writes take no time. There is a driver for
// dissemination/protocol, and one for Fabric's gossip. Messages have the sizes of the real
// encoding (message.Size, which a test compares with it). If there are several orderers, they also
// run the core of ordering/raft (orderers.go).
//
// The simulation omits processor time, the bytes of handshakes, name resolution, routing, and the
// gossip of transactions. The scenario says how warm the pools are (Plan.Warm).
package events
