// Package test groups the packages that only tests use, and the tests that belong to no single package.
//
//   - abcisoak: third-party applications on four peers
//   - archtest: imports, sizes, released names and the manual
//   - clientsuite: one contract for all client libraries
//   - generators: random lives of networks, and malicious members
//   - speedrules: the rules for speed, and what each is worth
//   - spectest: the specification against the code
//   - probeflood, seeds, simlinks, testapp, testkit, transcript: fixtures
//
// This package is for contributors, and has no code of its own.
package test
