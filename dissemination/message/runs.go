package message

import (
	"encoding/binary"
)

// maxLeaves is an upper bound for the number of leaves of a coded part.
const maxLeaves = 1 << 16

// maxRunSize is the maximum size of an encoded run: two numbers of up to maxLeaves, with 3 bytes each.
const maxRunSize = 2 * 3

// packRuns encodes ascending runs. The encoding of a run is the gap after the previous run, and the length of the run.
// Only the first run may have a gap of zero.
func packRuns(runs []Run) []byte {
	var out []byte
	end := 0
	for _, r := range runs {
		out = binary.AppendUvarint(out, uint64(r.First-end))
		out = binary.AppendUvarint(out, uint64(r.Count))
		end = r.First + r.Count
	}
	return out
}

// unpackRuns decodes the output of packRuns: up to MaxRuns runs of numbers below maxLeaves.
func unpackRuns(b []byte) (runs []Run, err error) {
	end := 0
	r := reader{b: b}
	for len(r.b) > 0 {
		gap, count := int(r.number(maxLeaves)), int(r.number(maxLeaves))
		if r.malformed {
			return nil, malformed("a run that no encoder produces")
		}
		touchesLast := gap == 0 && end > 0
		if count == 0 || touchesLast || end+gap+count > maxLeaves || len(runs) == MaxRuns {
			return nil, malformed("a run of %d leaves from leaf %d on, after %d runs", count, end+gap, len(runs))
		}
		runs = append(runs, Run{end + gap, count})
		end += gap + count
	}
	return runs, nil
}
