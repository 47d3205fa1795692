// Package abci speaks ABCI 2.0, the protocol between CometBFT and its applications, over a stream socket. Client is an app.Application
// whose state machine is another process, and Serve is the other end for an app.Application. docs/abci.md is the manual.
//
// This package is for contributors.
//
// A message is protobuf after its length as a varint. The application answers the requests of a connection in their order, and may hold
// the answers back until a Flush. abcipb/abci.proto declares the messages.
//
//	app.Application   connection   requests
//	Info              consensus    Info; InitChain at height 0
//	Execute           consensus    ProcessProposal, unless the rules skip nothing; FinalizeBlock
//	Commit            consensus    Commit
//	Check             mempool      CheckTx for each transaction; also for Recheck
//	Query             query        Query
//
//	transfer.Remote   connection   requests
//	ListSnapshots     snapshots    ListSnapshots
//	LoadChunk         snapshots    LoadSnapshotChunk
//	Apply             snapshots    OfferSnapshot; ApplySnapshotChunk for each chunk
//	Snapshot          the view's   ListSnapshots; LoadSnapshotChunk until the last chunk
//	Restore           consensus    OfferSnapshot; ApplySnapshotChunk until the last chunk
//
// Invariants:
//
//   - Only Info opens connections, and it confirms by a fourth one, the sentinel, that they lead to the same process. So no request
//     reaches an application that has restarted before the node knows its height, and a query that breaks its connection interrupts
//     no block. The connections for snapshots are opened when they are needed, and confirmed in the same way.
//   - A caller that gives up leaves its request on the connection. So a client that hangs up ends no connection, and the Info after a
//     cancelled FinalizeBlock cannot overtake it. Only a query may be overtaken: Info opens another connection for the next ones.
//   - No process gets FinalizeBlock or Commit twice for a height: see uncommitted.go.
//
// # The extension
//
// ABCI's transactions have no sender. Client therefore adds the network to Info, in a field that other applications ignore. Serve answers
// with the same field, and then gets whole signed transactions, and neither InitChain nor ProcessProposal.
// The extension's fields have the number 1000 in abci.proto. An app.Snapshotter's stream has its connection to itself, and closing that
// cancels it: see streamclient.go and streamserver.go.
package abci
