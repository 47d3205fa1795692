// Package rstable frees a private table of the library for Reed–Solomon codes, which takes 64 MiB. This affects every user of the library in the
// process, and relies on the library's version. So only a program may do it, and never a package that others import.
//
// This package is for contributors.
package rstable

import "grapevine/coding"

// Prepare is coding.Prepare, and then frees the table if the library does not need it on this processor.
func Prepare() {
	coding.Prepare()
	freeUnusedTable()
}
