// Package spread is the protocol core for coded blocks, whose ID list and body it distributes as shards. It is for
// dissemination/protocol. docs/spec/blocks.md specifies the protocol.
//
// In a full mesh, the producer sends each leaf to one relay, and this relay sends the leaf to every other peer. So the
// producer and each relay upload about one body. Turbine (Solana) and Alpenglow's Rotor distribute blocks in the same
// way. All peers get the same parity, as in Bitcoin FIBRE.
//
//	source.go     how much parity to send: from the age of the transactions, and from what pools lacked in the last blocks
//	extra.go      more parity after losses, and relays that withhold shards
//	probation.go  the probe that a new relay has to pass before cold blocks depend on it
//	reach.go      members behind firewalls, which would relay to only some peers
//	repair.go     overdue leaves
//
// If the network is not a full mesh, each leaf travels along the tree of its stripe.
//
//	stripes.go    the trees
//	forest.go     the trees of each of several orderers
//	advertise.go  the routes that a peer advertises
//	improve.go    moves to better parents after one was lost
//	handover.go   links whose end is planned
//	stream.go     blocks that closely follow each other
//
// A Spreader receives, relays and serves shards (receive.go, serve.go). It leaves the other jobs to parts with their
// own state, which share a view of the neighbours and blocks: a sender with its meshRelays and a pacer for this peer's
// own blocks, a requester for missing leaves, and a forest for each root of stripes.
//
// Invariants (invariants.go has those of the state):
//
//   - A peer relays a leaf once. In a full mesh, it relays the leaves that the producer has sent to it as a relay. In
//     stripes, it relays every leaf that is new. No sender makes it upload more than a few bodies (share.go).
//   - Leaves of a known block reach the core only after they have been verified against the root in its header.
//   - Every request is answered with leaves or a refusal, unless a later one replaces it. A peer is not asked again for leaves that it may still send,
//     except by one of several orderers whose block makes too little progress (rescue.go).
//   - The producer sends no faster than relays acknowledge shards (pacer.go, burst.go). Shards that a relay does not
//     acknowledge go to another relay.
//
// The core is sans-IO, as package fresh is: one goroutine owns the core and passes the current time to its methods.
// The core works with the indexes of leaves. The bytes of leaves are attachments, which the core relays unchanged.
package spread
