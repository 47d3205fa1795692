// Package files groups the packages that name, find and watch files, and know nothing of their contents.
//
//   - dirglob: names in a directory
//   - diskwatch: a disk that does not answer
//   - homefile: the names of a home's files
//
// This package is for contributors, and has no code of its own.
package files
