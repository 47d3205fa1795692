// Package hooks groups the packages that let tests reach into a whole node. A node links them.
//
//   - intercept: what a node exchanges with its neighbours
//   - invariants: whether the state of the dissemination cores is consistent
//   - ledgerhook: how a node opens its ledger
//
// This package is for contributors, and has no code of its own.
package hooks
