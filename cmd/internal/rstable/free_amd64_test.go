//go:build !noasm && !appengine && !gccgo && !nopshufb

package rstable

import (
	"bytes"
	"testing"

	"github.com/klauspost/cpuid/v2"

	"grapevine/coding"
)

// Package coding leaves the library's table alone. Prepare frees it, and the code stays the same. If this fails after an update of the library,
// the name of its table may have changed.
func TestOnlyPrepareFreesTheTable(t *testing.T) {
	data := bytes.Repeat([]byte("0123456"), 10_000)
	g, err := coding.ForBytes(len(data))
	if err != nil {
		t.Fatal(err)
	}
	encode := func() coding.Hash { return coding.New(g, data).Root() }
	want := encode()
	if multiplication == nil {
		t.Fatal("the library has no table after an encoding")
	}
	Prepare()
	if isFreed := multiplication == nil; isFreed != cpuid.CPU.Supports(cpuid.AVX2) || encode() != want {
		t.Errorf("the table is freed: %v; the root is %x, want %x", isFreed, encode(), want)
	}
}
