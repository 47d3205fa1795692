// Package outcomes signs the outcomes of blocks, collects the orderers' signatures, and acts on their certificates.
//
// This package is for contributors.
//
//   - Signer answers the requests that an orderer gets.
//   - Collector asks the current orderers.
//   - Prover makes proofs for clients from their answers.
//   - Judge compares their answers with this peer's replica, when package divergence finds a dispute.
//
// Nothing is signed or sent until somebody asks. docs/spec/state.md has the rules.
package outcomes
