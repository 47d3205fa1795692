// Package client is a client of a Grapevine network for applications. It signs and submits transactions, waits for their results, queries
// the application, and follows the chain. It links neither Badger nor libp2p. Package client/proofs adds proofs.
//
// This package is for programs that use a network through its API.
//
// Give it the addresses of several peers. It checks that every answer is from one network, uses one at a time, and moves on when that peer
// fails or lags behind. It trusts the peers' answers, except for proofs.
//
// # Writing exactly once
//
// The chain commits the same bytes at most once, and every retry of this package sends the same bytes. A payload is therefore written
// twice only if the program signs it twice. Submit and Commit end in one of these ways:
//
//	nil            the transaction is committed
//	ErrNoResult    it is committed, but no peer has returned the application's result
//	ErrExpired     it is in no block, and never will be: the payload may be signed again
//	ErrUnknown     it may be committed, now or later: call Commit with the same transaction to find out
//	any other      this call has had no effect; a *RefusedError has the peer's reason
//
// To survive its own crash, a program calls Sign, stores the transaction's bytes, and calls Commit until it learns the outcome.
//
// docs/clients.md is the manual.
package client
