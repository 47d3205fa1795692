// Package bft is the core of one orderer among 2 to 64, of which up to a third may be Byzantine. The orderers decide one height at a
// time by IBFT (Moniz, arXiv 2002.03613), change its rounds as in FastSync (Bravo, Chockler and Gotsman, arXiv 2008.04167), and then
// sign the decided block. A quorum of these signatures is its seal.
//
//	leader                         all orderers                     all peers
//	  │── the block, by dissemination ─▶│──────────────────────────▶│ kept until it is sealed
//	  │── Propose ─────────────────────▶│ check the block, sync
//	  │◀────────── Prepare ────────────▶│ on a quorum: sync the certificate and the block
//	  │◀────────── Commit ─────────────▶│ on a quorum the block is decided: sync
//	  │◀────────── Sign ───────────────▶│ on a quorum: Seal ───────▶│ appended to the ledger
//
// From the proposal to the seal a block takes four one-way delays and three syncs. With n orderers the protocol tolerates
// f = ⌊(n−1)/3⌋ faulty ones, and a quorum has ⌊(n+f)/2⌋+1 members, so that two quorums have a correct orderer in common.
//
// # Safety
//
//   - An orderer prepares one valid block in a round. It commits on a quorum of Prepares of its current round, which is its certificate.
//   - A proposal above round 0 has a quorum of RoundChanges, and repeats the block of their highest certificate.
//   - Every signed message is computed from the synced State. So a restart and a retransmission need no rules of their own.
//   - Votes sign the parent's ID, since the administrators' recovery can use a height again.
//   - An orderer without its State signs nothing until a block includes its marker, a transaction with a random number. That block is
//     younger than the process, so no earlier process has voted above it. An old copy of a State counts among the f faulty orderers
//     until the chain has passed the heights at which the orderer has voted.
//   - A frozen orderer signs nothing new in its set.
//
// # Liveness
//
//   - Timers run only while an orderer is busy: its pool has an eligible transaction, or its height is decided and not sealed.
//   - A time-out sends a Wish for the next round, which binds nobody. An orderer adopts a round that f+1 wish for, and enters a round
//     that a quorum wishes for. So f orderers cannot replace a leader, and an orderer that complains alone keeps voting.
//   - The producer of a block leads round 0 of the next height, and no later round. A term is a run of blocks with one producer.
//     Wishes last for the term, so that a fast leader cannot outrun them.
//   - An orderer also wishes for round 1 when a transaction has waited for two time-outs within the term. Full blocks do not excuse the
//     leader, which could fill them itself. So under overload the leader changes at this interval.
//   - An orderer commits only on a block that it has stored, and a leader repeats only a block that it has.
//   - A busy orderer repeats its messages, and an idle one answers a repetition with its own.
//
// Terms and the limit for waiting transactions have no published proof. They affect only liveness. The directory model has a model of the
// safety rules.
//
// # The driver
//
// The package is sans-IO. One goroutine owns the Core. After any call, and at the Deadline, it calls Step and carries out the Effects.
// It also fetches and checks the blocks that Wanted names, keeps those for which Holds is true, and drafts a block while
// WantsDraft is true.
package bft
