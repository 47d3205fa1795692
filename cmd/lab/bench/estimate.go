package bench

import (
	"fmt"
	"io"
	"slices"
	"strconv"

	"grapevine/testnet/report"
)

// cost is what a task has yet to run.
type cost struct {
	task
	left int // calls of lab run
}

var costColumns = []report.Column[cost]{
	{Head: "run", Cell: func(c cost) string { return c.Name }, Left: true},
	{Head: "protocol", Cell: func(c cost) string { return c.protocol }, Left: true},
	{Head: "seeds", Cell: func(c cost) string { return strconv.Itoa(c.seeds) }},
	{Head: "left to run", Cell: func(c cost) string { return strconv.Itoa(c.left) }},
	{Head: "processor time", Cell: func(c cost) string {
		if c.seconds == 0 && c.left > 0 {
			return "unknown"
		}
		return fmt.Sprintf("%.0f s", float64(c.left)*c.seconds)
	}},
}

// writeEstimate writes the processor time that tasks will take, by what they took last.
func (s *session) writeEstimate(w io.Writer, tasks [][]task) error {
	var costs []cost
	total := 0.0
	for _, t := range slices.Concat(tasks...) {
		c := cost{task: t}
		for i := range t.seeds {
			if _, isCached := s.player.cached(t, i); !isCached {
				c.left++
			}
		}
		if s.draws(t.run) {
			c.left++
		}
		costs, total = append(costs, c), total+float64(c.left)*t.seconds
	}
	if err := report.WriteAligned(w, 0, costColumns, costs); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "about %.1f minutes of processor time\n", total/60)
	return err
}
