// Package fabric is a protocol core for the block gossip of Hyperledger Fabric, and for the
// improved gossip of Berendea et al. Grapevine is compared with both in the same networks.
//
// This package is for people who test networks or study gossip protocols.
//
// fabric (Fabric()): gossip/gossip, gossip/gossip/algo and gossip/state of
// hyperledger/fabric, with the values of sampleconfig/core.yaml.
//
//	peer                 neighbours               push: at the emitter's next tick, 10 ms
//	 │ Push(body) ────────▶│ Push(body) ───▶ …     apart, to 3 random neighbours, which may
//	 │                     │                       have the block; once (infect and die). All
//	 │                     │                       blocks of a tick go to the same 3, but no
//	 │                     │                       block goes back to its sender.
//	 │ Hello ─────────────▶│ ×3                    pull: every 4 s, 3 drawn at random
//	 │◀───────── Digest ───│                       the numbers of the last 11 blocks
//	 │     1 s             │
//	 │ Request ───────────▶│                       each block from one of the peers that have it
//	 │◀─ Response(bodies) ─│                       unless the Hello is older than 1.5 s
//	 │◀──────── StateInfo ─│                       own height: every 4 s, if it has changed
//	 │ StateRequest ──────▶│                       state transfer: every 10 s, if a neighbour is
//	 │◀ StateResponse(…) ──│                       higher: 11 blocks, one request at a time,
//	 │                     │                       3 s and 4 tries each
//
// Blocks from a pull or a state transfer are not pushed. Blocks are accepted in order. A
// gossiped block that is 20 or more heights above the next one is forwarded, and not kept for
// the chain. Gossip remembers its newest block and the blocks of the 10 heights below.
//
// fabric-enhanced (Enhanced()): "Fair and Efficient Gossip in Hyperledger Fabric"
// (Berendea, Mercier, Onica, Rivière; ICDCS 2020), as the prototype is set
// (berendeanicolae/fabric, branch fair-and-efficient-gossip: blockPeerNum 4, pushTtl 2,
// advTtl 7).
//
//	producer          a peer              a neighbour
//	 │ Push(body, 0) ──▶│                      │    the producer pushes to one peer
//	 │                  │ Push(body, hop+1) ──▶│    to 4 neighbours, for two more hops
//	 │                  │ Advert(hop+1) ──────▶│    to 4 neighbours, for seven further hops
//	 │                  │◀────────────── Want ─│    once, to the first that advertised the block
//	 │                  │ Answer(body) ───────▶│    as soon as the peer has the block
//
// Its rule is infect upon contagion: a peer forwards a block at once, and once for each hop
// count that it receives, each time to newly drawn neighbours. There is no emitter and no pull.
// State transfer is Fabric's; it also recovers from a Want without an answer.
//
// Some differences from the originals favour the originals:
//
//   - Bodies, state transfer and small messages have separate streams (Lane), so that a digest
//     does not wait behind a body. Fabric has one stream per pair of peers (gossip/comm).
//   - StateInfo is only a height, sent to the neighbours. Fabric signs it and gossips it with
//     fan-out 3. Fabric's alive messages have no counterpart here.
//   - A StateResponse has at most 2 MiB, or one block. In the original, eleven large blocks would
//     take longer than the time-out of 3 s, and all four tries would fail.
//   - A late answer to an earlier range is ignored. The original then requests the current range
//     again, which costs a try (state.go, requestBlocksInRange).
//   - A Response that arrives more than responseWaitTime (2 s) after the Request is accepted, as
//     in Fabric. Its blocks are also offered to others, which Fabric does not do.
//   - A peer answers a Want for a block that it has from state transfer. The prototype's gossip
//     does not know such blocks, and requests them again.
//
// Some weaknesses of the originals are kept. A block that is pushed during the second after a
// Hello is still pulled (pull.go compares digests as they arrive). State transfer also
// asks peers that lack the last block of a range (selectPeerToRequestFrom compares a count with
// a number). Messages for a full queue are dropped silently.
//
// The core omits organisations, channels, signatures, and the expiry of remembered blocks after
// 400 s. A block does not list transactions, so a warm pool makes no difference. The hop in
// Fabric's own Push is only for the report; the original has none.
//
// Invariants:
//
//   - There is one Accept for every height, in order. Each block's parent is the block accepted
//     before it.
//   - A peer sends only bodies that it has.
//   - No request is answered with more than 11 blocks.
//   - The state for neighbours and blocks is bounded, except for the chain, which has a
//     descriptor for each block of the peer's ledger.
//
// The core does no I/O. One goroutine owns a Peer, calls it with events and their times, and
// carries out its effects. The core knows the IDs, heights and sizes of blocks, not their bodies.
package fabric
