// Package machine groups the packages that fit a peer to the machine or container in which it runs.
//
//   - memory: the memory limit, and what follows from it
//   - signer: a private key, in the process or outside it
//   - sshagent: signatures by ssh-agent
//
// This package is for contributors, and has no code of its own.
package machine
