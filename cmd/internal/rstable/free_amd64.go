//go:build !noasm && !appengine && !gccgo && !nopshufb

package rstable

import (
	"runtime/debug"
	_ "unsafe" // for go:linkname

	"github.com/klauspost/cpuid/v2"
)

// multiplication is a table of the library, which takes 64 MiB. The library builds it with its other tables, but reads it only on
// processors without AVX2: some functions have a variant for AVX2 and none for SSSE3.
//
//go:linkname multiplication github.com/klauspost/reedsolomon.mul16LUTs
var multiplication *[1 << 16][2][256]uint16

// freeUnusedTable frees the table, and returns its memory to the operating system. Without load the garbage collector would do that
// only after minutes. With AVX2 the library never selects a function that reads the table.
func freeUnusedTable() {
	if cpuid.CPU.Supports(cpuid.AVX2) {
		multiplication = nil
		debug.FreeOSMemory()
	}
}
