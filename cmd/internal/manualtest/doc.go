// Package manualtest has the tests of the manual as its readers use it: they paste its commands into a shell.
// It is for contributors, and exports nothing. Package internal/test/archtest compares the manual's links and tables with the code.
//
// Each script in testdata sets up a small network, and runs blocks of commands from the manual's own text on it:
//
//	run docs/backups.md#backups 1
//
// runs the first shell block of that section. "follow" and "observe" also compare the output with what the page shows.
// scripts/soak.sh --manual runs all scripts.
package manualtest
