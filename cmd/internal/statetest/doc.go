// Package statetest tests snapshots as operators meet them: peers and applications are real processes, which prune, join, lose their
// files and are killed. It also has the benchmark of scripts/soak.sh --state, and the campaign --endurance.
//
// This package is for contributors, and exports nothing.
package statetest
