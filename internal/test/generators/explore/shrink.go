package explore

import "slices"

// shrink returns a subsequence of steps that still fails. It removes chunks of halving size, from the end, while more reports that there
// is time. A failure may depend on the scheduler, so a candidate that passes once proves little: shrink repeats the whole descent, and
// stops after two descents in a row that have removed nothing.
func shrink[Step any](steps []Step, more func() bool, fails func([]Step) bool) []Step {
	for fruitless := 0; fruitless < 2; {
		before := len(steps)
		for size := (len(steps) + 1) / 2; size > 0; size = min(size, len(steps)+1) / 2 {
			for end := len(steps); end > 0; end -= size {
				if !more() {
					return steps
				}
				if rest := slices.Concat(steps[:max(0, end-size)], steps[end:]); fails(rest) {
					steps = rest
				}
			}
		}
		if fruitless++; len(steps) < before {
			fruitless = 0
		}
	}
	return steps
}
