package main

import (
	"slices"
	"testing"

	"grapevine/testnet/traffic"
)

func TestBatchShrinksOnlyWithASmallMemoryLimit(t *testing.T) {
	lines := slices.Repeat([]traffic.Line{{Payload: make([]byte, 60_000)}}, submitBatch+1)
	for maxBytes, want := range map[int]int{wholeMemory / batchesInMemory: submitBatch, 600_000: 10, 1: 1} {
		if got := len(firstBatch(lines, maxBytes)); got != want {
			t.Errorf("with %d bytes a batch has %d lines, want %d", maxBytes, got, want)
		}
	}
}
