// Package app groups the packages that run an application, whose contract is in the public package app.
//
//   - abci: both ends of CometBFT's protocol for applications
//   - backlog: back-pressure from the orderers' applications
//   - certificate: what orderers sign about outcomes and snapshots
//   - divergence: the comparison of states between peers
//   - download: which source is asked for which chunk of a snapshot
//   - exchange: the protocol by which peers ask for signed outcomes and snapshots
//   - execution: feeds the ledger's blocks to the application
//   - outcomes: signs and collects the outcomes of blocks, for proofs and verdicts
//   - results: stores what it returns
//   - snapshots: stores snapshots of its state
//   - statesync: takes snapshots, has them certified, and finds one to restore
//   - transfer: how chunks pass between a node and its application
//
// A snapshot takes this path. Execution captures the state, transfer cuts it into chunks, and snapshots stores them. Statesync
// collects the orderers' signatures through exchange. At another peer statesync chooses it, exchange fetches the chunks from the
// sources that download selects, and execution restores it.
//
// This package is for contributors, and has no code of its own.
package app
