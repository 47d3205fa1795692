// Package api groups the packages that serve the public package api.
//
//   - access: tokens, certificates and scopes
//   - cause: the refusal's code for each error of a node
//   - gateway: CometBFT's RPC
//   - starting: the answers during a slow start
//   - timeline: the events and absences in a replay of the web page
//   - turns: when submissions get the processor
//
// This package is for contributors, and has no code of its own.
package api
