// Package malicious tests that no member can harm honest peers with well-formed messages. It has only tests.
//
// This package is for contributors.
//
// A case runs whole nodes on simulated links, in virtual time. The member is a whole node too, so it answers requests, leads and signs.
// Hooks in its host record all its messages, and send variants of them: replayed, delayed, redirected, or with fields set to boundary
// values or to the values of other messages, and signed again where the member has the key. The types and fields come from the .proto
// files. The generator knows the formats, and nothing of what honest peers do with them.
//
// A case fails if an honest node ends, halts, sends a malformed message or penalizes another honest node, or if memory or goroutines exceed
// their bounds. After the member has left, the chain must grow, and every peer must catch up, become ready and be able to open its ledger
// again.
//
// With BFT the member also constructs votes from all that it has seen, sends markers, and leads with several valid, invalid, withheld or
// future blocks. There the chain must grow, and include every transaction that an honest peer has acknowledged, while the member runs.
//
// Half of the networks have a list of writers, from which the member is removed at times. It sends payloads of keys that may not write,
// and leads with them. No block may have one.
//
// In some cases the member's links lose packets, so that variants and answers travel as pieces with parity. Datagrams that no host would
// encode come from the generator in p2p/datagrams_test.go.
//
// A second generator measures harm. There the member keeps up a few random strategies while clients submit transactions, among up to 24
// peers on slow links. The same case runs without the strategies too, and harm_test.go has the bounds of the difference: in the latency of
// honest transactions, in the heap and upload of honest peers, and in depositions of correct leaders. A harm counts if three pairs of runs
// show it. To add a strategy, describe it in lastingcases_test.go, and carry it out in strategies_test.go.
//
// The member signs blocks that nobody proposes, floods through relays, holds a slot or reads slowly: as a plain member, or with BFT as an
// orderer that leads or follows, also across restarts and changes of the rules. If it has short links, the other run gives it ordinary ones.
// All peers share one heap. So the test takes the mean of its growth, and stops the three peers that have exchanged the most with the
// member, to see how much each of them frees.
//
// A third generator (state_test.go) gives all peers an application with snapshots. The member alters its answers of state/1, and floods
// others with requests (statefaults_test.go). Snapshots must still be certified and results proved, a newcomer must restore the right
// state from unaltered bytes, and no honest peer may be penalized or convicted.
//
// In a fourth generator (coalition_test.go) the member has accomplices, which may outnumber the honest peers. All of them make the same
// claims, withhold the same messages, and send the same variants. Meanwhile the honest peers must commit, and be ready.
//
// Package explore has the flags that select seeds and replay a case. GRAPEVINE_TEST_LOG=1 adds the nodes' debug logs to a replay.
package malicious
