// Package bft is the core of one orderer among 2 to 64, of which up to a third may be Byzantine. The orderers decide one height
// at a time by IBFT (Moniz, arXiv 2002.03613), change its rounds as in FastSync (Bravo, Chockler and Gotsman, arXiv 2008.04167),
// and then sign the decided block. A quorum of these signatures is its seal. From the proposal to the seal a block takes four
// one-way delays and three syncs.
//
// The package is for package ordering and the simulator. docs/spec/ordering.md specifies the messages and the rules. The file
// rules_test.go shows where each rule is in the code, and the directory model has a model of the safety rules.
//
// Every signed message is computed from the synced State. So a restart and a retransmission need no rules of their own. Votes
// sign the parent's ID, since the administrators' recovery can use a height again.
//
// The files watch.go and backlog.go have what a leader owes, pace.go how the time-out follows the network, window.go how
// the size of blocks does, and overlap.go when a leader proposes before the last block is sealed.
//
// # The driver
//
// The package is sans-IO. One goroutine owns the Core. After any call, and at the Deadline, it calls Step and carries out the Effects.
// It also fetches and checks the blocks that Wanted names, keeps those for which Holds is true, and drafts a block while
// WantsDraft or WantsEarlyDraft asks for one.
package bft
