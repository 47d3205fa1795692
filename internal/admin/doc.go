// Package admin groups the packages that do the work of operators and administrators, for the commands and the public package home.
//
//   - change: changes of a network's rules
//   - check: the examination of a peer and its network
//   - newhome: the creation of a home
//   - recovery: the replacement of lost orderers
//   - repair: changes of a stopped peer's files in an emergency
//   - served: the verification of the chain that a node serves
//
// This package is for contributors, and has no code of its own.
package admin
