package throughput

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

// The comparison has medians and ranges, and fails if BFT commits less than 90 % of what Raft commits in the median pair.
func TestComparisonOfProtocols(t *testing.T) {
	rows := func(name string, committed ...int) (all []Row) {
		for _, n := range committed {
			all = append(all, Row{Network: name, Committed: n, Took: time.Second})
		}
		return all
	}
	for middle, passes := range map[int]bool{900: true, 899: false} {
		var out bytes.Buffer
		err := writePairs(&out, Options{}, [2][]Row{rows("bft", 2200, middle, 400), rows("raft", 2000, 1000, 800)})
		if text := out.String(); (err == nil) != passes || !strings.Contains(text, "| raft | 1000 (800 to 2000) |") || !strings.Contains(text, "0.90 (0.50 to 1.10)") {
			t.Errorf("%d of 1000: %v, and\n%s", middle, err, text)
		}
	}
}
