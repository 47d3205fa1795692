// Package faulttest makes the calls of real peers to the file system fail, with strace's fault injection. So Badger's own calls fail too.
//
// A trial copies the homes of a small network, and leads one peer through one phase, such as a compaction, while one call fails or
// kills it. Then it checks the following:
//
//   - Nothing hangs, and no stack is dumped.
//   - The peer goes on, or exits with the cause. It calls no intact file damaged.
//   - The ledger verifies. Or the peer has reported the failure, and the next start refuses the ledger by name.
//   - After a restart, each acknowledged transaction is in the chain exactly once, also if its client repeats it.
//   - A command that exits with 0 has done its work, and any other one succeeds when it is repeated.
//
// A case is named ROLE,PHASE,CALL,FILE,N,FAULT. The Nth such call on that file fails. Since strace counts for each thread, the first
// call always fails, a later one may be missed, and a call may fail again in another thread. FAULT is an errno, or KILL.
//
// TestLargeFailedCalls runs fixed cases, or that of -case. TestCampaign records the calls of each phase, and tries them for the time of
// -for, in random order but with new kinds first. The flags -phases and -only select its cases, and -peer
// names another program, such as an earlier release.
//
// The tests need Linux, strace, and the right to trace a process that is no child.
package faulttest
