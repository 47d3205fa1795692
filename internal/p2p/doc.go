// Package p2p groups the packages that the public package p2p shares with the commands and the laboratory.
//
//   - address: the order of published addresses, their fallbacks, and settings that cannot work
//   - emulation: emulated links for the real peers of a testnet
//   - fec: parity for small messages on lossy connections
//   - libp2phost: hosts and their transports
//   - link: the model of an emulated link
//   - penalty: the scores of peers, and when they are refused
//   - reach: who reaches whom, and the messages that ask for it
//   - request: the streams on which peers ask each other for signed outcomes and snapshots
//   - upkeep: the back-off of dials, and other rules by which a host keeps up its connections
//   - visit: connections that only test the way to a peer
//
// This package is for contributors, and has no code of its own.
package p2p
