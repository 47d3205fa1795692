// Package membership maintains a peer's view of all members of its network, and selects the
// members that it connects to. The package's main type, Core, is a plain struct that one goroutine
// owns. Its inputs are method calls with the time, and its outputs are effects. The driver, which is
// package p2p, calls the methods and carries out the effects.
//
// The package is for package p2p and the simulator, and for tools that decode traffic. docs/spec/membership.md specifies the
// records, the messages and the rules. This comment gives the reasons.
//
// # Records
//
// A record has one version and one signature, so that a relay can neither change nor omit a part. If an owner equivocates, all
// members still converge, since messages identify a record by its hash too.
//
// Views are reconciled by Scuttlebutt (van Renesse et al. 2008), in the three messages of Cassandra, preceded by a checksum. A
// digest identifies owners and records by a few bits of a keyed hash, whose key changes with each message. It omits incarnations,
// so a peer may send an outdated record. The receiver then answers with the current one.
//
// Owners limit how often they write, and messages have room for three times that rate. So the protocol does not need the flow
// control of Scuttlebutt, which limits the rate of writes when messages are full.
//
// # Failure detection
//
// Heartbeats are not part of records or checksums. They spread by rumour mongering. A member that is silent for much longer than
// usual (φ accrual, Hayashibara et al. 2004) is probed, directly and through some neighbours (SWIM, Das, Gupta and Motivala
// 2002). A majority declares it dead, as in Redis Cluster. A slow peer receives heartbeats irregularly, so it takes longer to
// suspect other members. An open connection is no sign of life, since it remains open for half a minute after a crash of the
// remote peer.
//
// # Tentative members
//
// In a permissionless network a record does not prove that its owner exists. Tentative members are not gossiped, so that only the
// neighbours of an attacker learn of the members that the attacker invents. The peer dials a few tentative members at a time, and
// evicts unreachable ones. The next dialled member is one of the reporter with the fewest current dials. A neighbour that has
// verified a member vouches for the member in its digest. Then the member need not wait behind invented members.
//
// # Neighbours
//
// In a large network, the neighbour that a peer replaces is preferably one with the most common round-trip time. Members that
// join or return are as likely to be selected as all others. Config.KeepFirst and KeepNear exempt the best neighbours from
// replacement. Unreachable neighbours are replaced. Bootstrap peers that are not live are dialled until they answer.
//
// # Tags
//
// Tags are not part of the record, which peers below protocol version 17 could then not read, but of a TagSet with its own
// version and signature. So a change of tags touches neither the record nor the disk. Older neighbours are sent none: see
// Core.EnableTags.
//
// # Invariants
//
// Every list and table is bounded. Members are processed in the order of their keys, so that equal seeds and inputs have equal
// effects. A dead member becomes alive again only by its own heartbeat or record, or by a connection to it.
package membership
