// Package soak has only a test: CometBFT's own applications, unchanged, run on four peers under load while peers and applications are
// killed. At the end all have the hash that the same transactions give under CometBFT itself. scripts/soak.sh --abci runs it.
//
// This package is for contributors.
package soak
