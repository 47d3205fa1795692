// Package grapevine is the root of a peer-to-peer node that orders transactions into blocks, disseminates both among the members of a
// permissioned network, and keeps the chain. It has no code of its own.
//
// Where to start depends on what you want to do:
//
//   - To run a network, use the program in cmd/peer. README.md has the first commands, and docs/ the manual.
//   - To submit transactions and follow blocks from Go, use package client.
//   - To replicate a state machine, implement the interface of package app.
//   - To embed a node in your own program, use package node.
//   - To write another implementation, read docs/spec.
//   - To change Grapevine, read CONTRIBUTING.md.
package grapevine
