// Package bft is the core of one orderer among 2 to 64, of which up to a third may be Byzantine. The orderers decide
// one height at a time by IBFT (Moniz, arXiv 2002.03613), change its rounds as in FastSync (Bravo, Chockler and
// Gotsman, arXiv 2008.04167), and then sign the decided block. A quorum of these signatures is its seal. From the
// proposal to the seal a block takes four one-way delays and three syncs.
//
// The package is for package ordering and the simulator. docs/spec/ordering.md specifies the messages and the rules. The
// directory model has a model of the safety rules.
//
// Every signed message is computed from the synced State. So a restart and a retransmission need no rules of their own.
// Votes sign the parent's ID, since the administrators' recovery can use a height again.
//
// The files watch.go and backlog.go have what a leader owes, pace.go how the time-out follows the network, window.go how
// the size of blocks does, and overlap.go when a leader proposes before the last block is sealed.
//
// # The rules
//
// Of n orderers, f may be faulty. Any two quorums share a correct orderer. The specification decides a height by seven
// rules:
//
//  1. Leader: each round has one leader (Core.leader).
//  2. Propose: it proposes a new block, unless an earlier round may have decided one (Core.justification).
//  3. Justification: the other orderers verify that choice (Core.isJustified).
//  4. Prepare: an orderer prepares at most one block in a round (Core.tryPrepare).
//  5. Commit: it commits on a quorum of Prepares of its current round (Core.tryCommit).
//  6. Sign: a quorum of Commits decides the block, and the orderer signs it (Core.trySign).
//  7. Seal: a quorum of Signs is the seal (Core.trySeal).
//
// By rule 4, at most one block gets a quorum of Prepares in a round. If it is decided, a quorum has stored that
// certificate by rule 5. Each later quorum of RoundChanges then reports it or a later one, so rules 2 and 3 admit no
// other block.
//
// The clauses of these rules, and those of the specification's section "Rounds", are named where they are enforced, as
// in "Rule onePrepare". TestEveryRuleIsNeeded leaves out each of them, and shows what breaks.
//
// # Terms
//
// An orderer wishes for a round when it asks to enter it. It hands transactions over when it sends them to the leader,
// which it may then hold to account. A marker is the transaction after which an orderer that has lost its votes may
// vote again.
//
// State.Voted is the block for which the orderer has sent a Prepare. State.Prepared and State.Decided are named for
// what a quorum has done, so they cause the next vote: a Commit, and a Sign.
//
// # The driver
//
// The package is sans-IO. One goroutine owns the Core. After any call, and at the Deadline, it calls Step and carries
// out the Effects. It also fetches and checks the blocks that Wanted names, keeps those for which Holds is true, and
// drafts a block while WantsDraft or WantsEarlyDraft asks for one.
package bft
