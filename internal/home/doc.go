// Package home groups the packages that read and write single files of a home, for nodes and commands alike.
//
//   - appgenesis: an application's genesis
//   - founders: the orderers whose homes a deployment has made
//   - identity: the peer's key, with or without its secret
//   - origin: whether a home may be an old copy
//   - outdir: the directory of a backup, an export or a restored home
//   - witness: the proof that a key has never voted
//
// This package is for contributors, and has no code of its own.
package home
