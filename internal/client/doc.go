// Package client groups the packages that the public package client shares with the commands. They link nothing of a node.
//
//   - apiconn: the connection to one node
//   - apicall: the calls of its methods
//   - failover: retries, and the choice among peers
//   - proven: verified proofs from untrusted peers
//
// This package is for contributors, and has no code of its own.
package client
