// Package clientsuite has only tests, which hold the clients in Go, JavaScript and Python to the contract in docs/clients.md.
//
// This package is for contributors.
//
// testdata/cases.json says what peers and proxies do, and what a program must see. The type testCase describes its fields. The peers are
// whole nodes in this process. Each client reaches them through links of its own, which inject the faults. A driver for each language
// makes the calls, and the three take each step of a case together. To run one case:
//
//	go test ./internal/test/clientsuite -run 'Contract/a_stream_survives'
package clientsuite
