// Package abcipb has the messages of ABCI that a peer uses, generated from abci.proto.
//
// This package is for contributors.
package abcipb
