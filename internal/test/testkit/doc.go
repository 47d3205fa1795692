// Package testkit has the fixtures that the tests of several packages share.
//
// This package is for contributors.
package testkit
