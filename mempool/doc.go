// Package mempool has the pool of pending transactions, which are not in a block yet.
//
// Transactions arrive in two ways. Submit adds transactions of this node's clients. It returns
// Accepted only after the transaction is durable in the node's journal. From then on the
// transaction stays in the pool, even across a kill -9, until a block includes it, its expiry
// height has passed, a block lowers a limit that it then exceeds, or a block removes its sender from the writers.
// In the last two cases the journal keeps the transaction, and the pool readmits it if it becomes valid again.
// Offer adds transactions from gossip. They are not journalled, since the node
// that has acknowledged them has them in its own journal.
//
//	Submit ─ neither in the pool nor in the ledger ─ space reserved ─ in the journal, synced ─ available, Accepted
//	Offer  ─ neither in the pool nor in the ledger ─ space available ───────────────────────── available, Accepted
//	                                               └ no space: Refused
//
// # Invariants
//
//   - The pool never evicts a transaction to make room. When it is full it refuses new ones.
//   - Submit acknowledges a transaction with Accepted or Duplicate. An acknowledged transaction remains
//     on disk, in the journal, until it is committed or its expiry height has passed.
//   - Submit acknowledges only what fits the memory limit, and the disk both in the journal and in the ledger.
//   - During its journal write a transaction takes up space, but is not available: no method
//     returns it. SubmitAndSend is the exception.
//   - After a failed write or sync, Submit acknowledges nothing until the last segment is replaced by one
//     with only its acknowledged transactions. The pool retries this until it succeeds. If the process ends before that, the next start either
//     reads the transactions of the failed write, or drops them as a torn write. Both are consistent
//     with the error that Submit has returned.
//   - A neighbour's transaction becomes available only after the predecessor that it names (order.go).
//   - One mutex guards the state. It is never held during I/O or calls to the ledger.
//
// # Fairness
//
// Select is fair among the sources of transactions, which are the neighbours and this node's
// clients, and among the senders of each source. It is a round-robin over the sources, and over the
// senders of each source. The transactions of a sender are selected in order of arrival. When a block
// includes a transaction, its sender and its source move to the end of their rings. So every sender
// has a turn, even if there are more senders than places in a block. A sender's throughput does not
// grow with its number of pending transactions. What neighbours pass on for other members counts as one
// more source: see Batch.SecondHand.
//
// The package is for package node. A program that embeds a node needs only Verdict and the errors. docs/spec/storage.md describes
// the journal.
package mempool
