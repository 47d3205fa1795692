package bft

// rule is a part of the protocol that tests leave out, to show that their checks notice it.
type rule uint8

const (
	noRule rule = iota

	// Safety.
	quorumSize      // a quorum has ⌊(n+f)/2⌋+1 members, and not 2f+1
	verifyQuorums   // the signatures in certificates and round changes are verified
	onePrepare      // an orderer prepares one block in a round
	commitPhase     // Prepares do not decide
	commitInRound   // it commits only on Prepares of its current round
	changeQuorum    // a proposal above round 0 has a quorum of RoundChanges
	repeatPrepared  // it repeats a block if one of them has a certificate
	highestPrepared // that of the highest one
	syncChange      // each kind of vote is sent after the sync
	syncPrepare
	syncCommit
	syncSign
	waitForMarker  // an orderer without a state does not vote
	frozenIsSilent // a frozen orderer does not vote
	timeBounds     // a new block's time is near the clock

	// Liveness.
	roundTimer         // a time-out causes a wish
	timeoutGrows       // the time-out doubles
	growthNeedsMany    // only after the rounds of f+1 leaders
	stepAside          // a leader that cannot propose resigns
	adoptWishes        // an orderer adopts the wish of f+1
	adoptNeedsMany     // and not that of fewer
	enterByQuorum      // it enters a round when a quorum wishes for it
	keepWishes         // wishes last for the term
	lateWishes         // also if they arrive after their height
	termSpansBatches   // and if the ledger appends several blocks at once
	termSpansRules     // and if a block changes other rules than the orderers
	farWishes          // they count at an orderer whose ledger is far behind
	skipIncumbent      // the producer of the parent leads only round 0
	ownBlock           // a new block names its leader as the producer
	watchTxs           // a waiting transaction causes a wish
	termGrace          // its wait counts from the start of the term
	handOverTxs        // the leader gets it first
	shareTxs           // the other orderers get waiting transactions
	repeatMessages     // a busy orderer repeats its messages
	answerRepeated     // an idle one answers them
	signWithCommits    // a repeated Sign has its certificate
	commitNeedsBody    // an orderer commits only on a block that it has
	changeNeedsBody    // a leader counts a RoundChange only if it has the certificate's block
	idleHasNoTimers    // timers run only while the orderer is busy
	heightWindow       // messages are kept only for the next two heights
	repeatIgnoresClock // a repeated block is not compared with the clock
	timeAfterParent    // the earliest time after the parent's is never too late
	adoptResignation   // the wish of the leader is adopted at once
	rules
)

func (c *Core) off(r rule) bool { return c.cfg.off == r }
