// Package machine groups the packages that fit a peer to the machine or container in which it runs.
//
//   - memory: what follows from a memory limit
//
// This package is for contributors, and has no code of its own.
package machine
