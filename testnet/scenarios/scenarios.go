// Package scenarios has the library of scenarios. Each file describes its scenario, and package scenario
// reads the files.
//
// This package is for people who test networks or study gossip protocols.
package scenarios

import "embed"

// Files has one file for each scenario: NAME.toml.
//
//go:embed *.toml
var Files embed.FS
