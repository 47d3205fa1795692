package throughput

import (
	"strings"
	"testing"
	"time"
)

func TestExecutionNeedsALead(t *testing.T) {
	rows := func(counts ...int) (rows []Row) {
		for _, n := range counts {
			rows = append(rows, Row{Committed: n, Took: time.Second})
		}
		return rows
	}
	for want, comet := range map[string][]Row{"": rows(100, 200, 300), "1.25 times": rows(100, 240, 300), "no ratio": rows(100, 0, 100)} {
		var out strings.Builder
		err := writeExecution(&out, Options{}, [2][]Row{rows(300, 300, 300), comet})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q, after\n%s", err, want, &out)
		}
	}
}
