//go:build !amd64 || noasm || appengine || gccgo || nopshufb

package rstable

// freeUnusedTable does nothing, since the library uses all of its tables.
func freeUnusedTable() {}
