// Package app groups the packages that run an application, whose contract is in the public package app.
//
//   - abci: both ends of CometBFT's protocol for applications
//   - backlog: back-pressure from the orderers' applications
//   - divergence: the comparison of states between peers
//   - execution: feeds the ledger's blocks to the application
//   - results: stores what it returns
//
// This package is for contributors, and has no code of its own.
package app
