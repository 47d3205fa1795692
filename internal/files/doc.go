// Package files groups the packages that name, find and watch files, and know nothing of their contents.
//
//   - dirglob: names in a directory
//   - diskwatch: a disk that does not answer, and a home that has gone
//   - homefile: the names of a home's files
//   - homelock: whether a peer runs in a home
//
// This package is for contributors, and has no code of its own.
package files
