// Package dissemination groups the packages that the public package dissemination and the simulator drive beside the public cores.
//
//   - finality: which blocks are final, and when a peer halts
//   - txorder: which transactions wait for earlier ones of their sender
//   - txpace: what adjusts the throttle for clients, and when pools are compared
//   - txroute: which way new transactions take
//   - txslice: how relays bring a batch to all peers of a full mesh
//   - urgency: which messages are worth parity on a lossy connection
//
// This package is for contributors, and has no code of its own.
package dissemination
