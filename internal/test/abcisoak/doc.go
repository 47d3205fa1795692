// Package abcisoak has only tests, in which unchanged third-party applications run on four peers.
//
// This package is for contributors.
//
// With scripts/soak.sh --abci, CometBFT's own applications run under load while peers and applications are killed. At the end all have the
// hash that the same transactions give under CometBFT itself. With scripts/soak.sh --cosmos, Cosmos SDK chains run with their own tools.
package abcisoak
