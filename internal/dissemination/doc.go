// Package dissemination groups the packages that the public package dissemination and the simulator drive beside the public cores.
//
//   - finality: which blocks are final, and when a peer halts
//   - txroute: which way new transactions take
//
// This package is for contributors, and has no code of its own.
package dissemination
