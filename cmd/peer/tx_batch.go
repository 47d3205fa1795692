package main

import "grapevine/testnet/traffic"

// submitBatch is the number of transactions that are signed and then submitted together. Signing a batch takes some
// milliseconds.
const submitBatch = 1000

// batchesInMemory is the command's share of the memory over the most bytes of a batch. A batch has several copies on its way to the node.
const batchesInMemory = 16

// firstBatch returns at most submitBatch lines. It ends with the line that reaches maxBytes.
func firstBatch(lines []traffic.Line, maxBytes int) []traffic.Line {
	bytes := 0
	for i, line := range lines {
		bytes += len(line.Payload)
		if i+1 == submitBatch || bytes >= maxBytes {
			return lines[:i+1]
		}
	}
	return lines
}
