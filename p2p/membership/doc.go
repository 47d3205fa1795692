// Package membership maintains a peer's view of all members of its network, and selects the
// members that it connects to. The package's main type, Core, is a plain struct that one goroutine
// owns. Its inputs are method calls with the time, and its outputs are effects. The driver, which is
// package p2p, calls the methods and carries out the effects.
//
// # Records
//
// A peer publishes all information about itself in one Record. The record has one version and one
// signature, so that a relay can neither change nor omit a part. A record with a higher incarnation
// supersedes an older record of the same owner. Within one incarnation, a record with a higher version
// supersedes an older one. The driver stores the incarnation. If a peer receives a record of itself that it
// has not written since its start, it raises its incarnation above the record's incarnation.
//
// An owner equivocates if it signs two different records with the same version. All members still converge:
// the record with the higher hash supersedes the other, and messages identify a record by its hash too. In a
// permissioned network a member that receives both records forwards them. For an hour no member that knows of
// the equivocation selects the equivocator as a neighbour or counts its vote.
//
// # Exchange
//
// Once a second a peer reconciles its view with that of a random neighbour (Scuttlebutt, van Renesse
// et al. 2008, in the three messages of Cassandra, preceded by a checksum):
//
//	A                                    B
//	── Check: checksum, heartbeats ──▶
//	◀── Check: reply, heartbeats ──           if the checksums agree; otherwise
//	◀── Digest: versions, heartbeats ──
//	── Delta: records that B lacks, requests ──▶
//	◀── Delta: records that A has requested ──
//
// With more than 256 members, B first answers with checksums of ranges of its view. Then A sends a digest
// of the ranges that differ.
//
// A digest identifies owners and records by a few bits of a keyed hash, whose key changes with each message. A
// digest omits incarnations. So a peer may send an outdated record. The receiver then answers with the current
// record. Each message has a size limit. Records that do not fit are sent in later exchanges: the records that
// are most versions behind are sent first (scuttle-depth). A digest that would be too large covers only some
// ranges, which differ in each exchange.
//
// An owner writes a new version at most every five seconds. In large networks the interval is longer, so that all
// members together write at most fifty versions a second. Messages have room for three times that rate. So the
// protocol does not need the flow control of Scuttlebutt, which limits the rate of writes when messages are full. If
// only the heights and the pool have changed, a member waits longer: up to 15 seconds, if there are 150 members.
//
// # Failure detection
//
// Heartbeats are not part of records or checksums. A heartbeat is a link of a hash chain, whose anchor is in the
// record. So a relay can forward a heartbeat but not forge it. A relay is not charged with an offence for invalid
// heartbeats. Heartbeats spread by rumour mongering: a peer forwards a heartbeat with its age until another
// neighbour sends the same heartbeat.
//
// If a member is silent for much longer than its usual heartbeat interval (φ accrual, Hayashibara et al. 2004), it
// is probed, directly and through some neighbours (SWIM, Das, Gupta and Motivala 2002). If no heartbeat follows,
// the member becomes a suspect. When the majority of the peer and its neighbours suspect the member, it is dead, as
// in Redis Cluster. A slow peer receives heartbeats irregularly. So it takes longer to suspect other members. An
// open connection is no sign of life, since it remains open for half a minute after a crash of the remote peer. A
// member that leaves sets a flag in its record. Dead members stay in the view for a day, or permanently if the
// genesis lists them. They are dialled from time to time, since this peer may have been partitioned.
//
// # Tentative members
//
// In a permissionless network identities are free, and a record does not prove that its owner exists. A member is
// tentative until a connection to it has succeeded. Tentative members are not counted, selected or gossiped, so that
// only the neighbours of an attacker learn of the members that the attacker invents. The number of tentative members is
// bounded, and the neighbours in one address group can take up at most half of the free places. The peer dials a few
// tentative members at a time, and evicts unreachable ones. The next dialled member is one of the reporter with the fewest
// current dials. A neighbour that has verified a member vouches for the member in its digest. Then the member need not wait
// behind invented members.
//
// In a permissioned network a heartbeat verifies a member too. So not all pairs of peers have to connect.
//
// # Neighbours
//
// Up to 128 members form a full mesh. Several orderers are always connected to each other. In larger networks a peer selects
// 64 neighbours at random: for each neighbour it draws an address group, and then a member of that group. Each minute the
// peer replaces one neighbour, preferably one with the most common round-trip time. Members that join or return are as
// likely to be selected as all others. Config.KeepFirst and KeepNear exempt the best neighbours from replacement.
// Unreachable neighbours are replaced. Bootstrap peers that are not live are dialled until they answer.
//
// # Aggregates
//
// From its view a peer can compute the number of members, the average number of blocks by which they lag, and the size of their
// pools. Push-sum estimates the same totals without a complete view.
//
// # Events
//
// An event is a message that a member broadcasts to all others, outside of the chain. The event is part of the member's record
// for at least half a minute.
//
// # Tags
//
// Tags are key-value pairs that a member publishes. They are not part of its record, which peers below protocol version 17 could then
// not read, but of a TagSet with its own version and signature. So a change of tags touches neither the record nor the disk. A set
// has this encoding. Numbers are big endian, and a text of n bytes has a prefix of one byte with its length.
//
//	 0    1    format version, 1
//	 1   32    owner's key
//	33    8    incarnation of the owner's record
//	41    8    version, from 1 in each incarnation
//	49    1    number of tags, at most 32
//	     1+n   for each tag, in strictly ascending order: key, 1 to 32 bytes of a-z 0-9 . _ -
//	     1+n                                              value, UTF-8 without U+0000 to U+001F and U+007F to U+009F
//	     64    signature over DomainTags ‖ genesis ID ‖ all of the above
//
// Keys and values have at most 1,024 bytes together. A set supersedes another by its incarnation, then by its version, and then by
// its SHA-256 hash. A peer stores sets only of members that it gossips, and drops a set when the owner's record has a greater
// incarnation. So a member that has had no tags since its start signs no set. If a peer receives a set of itself that it has not
// written since its start, and whose version is not lower than its own, it raises its incarnation as for a record.
//
// An owner sends a new set to all neighbours, and its current set to each new neighbour. Relays send sets only on request. With each
// round of records, a peer that has any set begins an exchange of the message Tags with a random neighbour. Unless the network is a
// full mesh, it also begins one when it has received a new set, at most once a second.
//
//	A                                    B
//	── sums: one checksum ──▶                 no answer if it agrees
//	◀── entries, ranges: digest ──
//	── want; entries: offer ──▶               what is newer at B; what is newer at A
//	◀── sets, want ──
//	── sets ──▶
//
// With more than 256 sets, B first answers with checksums of ranges, and A sends the digest of the ranges that differ. All messages
// of an exchange have the same salt. Let H be SipHash-2-4 of 32 bytes, with the key (salt, 0). A name is the lowest 24 bits of H(owner),
// and a checksum is the sum of H(SHA-256 of the set) modulo 2³². An entry has the name, the version, the lowest byte of
// H(incarnation ‖ 24 zero bytes), and the lowest byte of H(SHA-256 of the set). An entry may be newer than another if the two differ,
// unless it has a lower version and the same byte for the incarnation.
//
// An owner writes at most one version a second, and fewer if all members together would otherwise write more than 50 kB a second. A peer
// accepts four versions of a member at once, and then twice that rate. It neither requests nor stores further ones, and charges
// nobody for them. Only a malformed message, a wrong signature, or more than eight messages a second are offences. A peer sends a
// neighbour at most six a second. Neighbours below protocol version 17 are sent none: see Core.EnableTags.
//
// # Invariants
//
// Every list and table is bounded. Members are processed in the order of their keys, so that equal seeds and inputs have equal
// effects. A dead member becomes alive again only by its own heartbeat or record, or by a connection to it.
package membership
