package against

import (
	"fmt"
	"math"
	"slices"
)

const (
	// margin is the share by which a figure may change.
	margin = 0.15
	// suspicion is the change that gets a case further seeds. It is below the margin, since one seed can understate a change.
	suspicion = 0.10

	// A difference needs minSeeds, since counts often agree by chance in fewer. After maxSeeds it remains undecided.
	minSeeds = 5
	maxSeeds = 9

	// An outlier is a new run that is outlierFactor times worse than every old one. The t-test takes it for noise, so outliers
	// are counted. They get a case up to maxOutlierSeeds, in which the old program may show such a run too.
	outlierFactor   = 3
	minOutliers     = 6 // for the verdict Worse
	maxOutlierSeeds = 18
)

// criticalT has the quantile 0.999 of Student's t-distribution, by the number of seeds. It is so strict because a
// comparison has hundreds of figures, and none may fail by chance.
var criticalT = [maxSeeds + 1]float64{5: 7.17, 6: 5.89, 7: 5.21, 8: 4.79, 9: 4.50}

// Verdict says how a figure has changed.
type Verdict int

// The verdicts, the gravest first.
const (
	Worse     Verdict = iota // by more than the margin, and beyond the noise; or by its outliers
	Better                   // likewise
	Undecided                // the means differ, but not with statistical significance
	Same
)

func (v Verdict) String() string { return [...]string{"WORSE", "better", "undecided", "same"}[v] }

// Difference is the change of a figure.
type Difference struct {
	Figure   string
	Old, New string // the means, with their unit
	Verdict  Verdict
	Outliers int
}

// pair has the runs of both programs with one seed.
type pair struct{ old, new Run }

// differences returns the figures that are not the same. It leaves out those that a program does not report.
func differences(pairs []pair) []Difference {
	var found []Difference
	for _, f := range figures {
		before, after := f.values(pairs)
		if len(before) == 0 {
			continue
		}

		verdict := f.judge(before, after)
		if verdict != Same {
			found = append(found, Difference{
				Figure:   f.name,
				Old:      fmt.Sprintf(f.format, mean(before)),
				New:      fmt.Sprintf(f.format, mean(after)),
				Verdict:  verdict,
				Outliers: f.outliers(before, after),
			})
		}
	}
	return found
}

// values returns the values of the seeds for which both programs have the figure.
func (f figure) values(pairs []pair) (before, after []float64) {
	for _, p := range pairs {
		was, is := f.of(p.old), f.of(p.new)
		if !math.IsNaN(was) && !math.IsNaN(is) {
			before = append(before, was)
			after = append(after, is)
		}
	}
	return before, after
}

// outliers returns how many new values are far worse than the worst old one.
func (f figure) outliers(before, after []float64) int {
	count := 0
	for _, value := range after {
		factor := f.ratio(value, slices.Max(before))
		if f.isMoreBetter {
			factor = f.ratio(slices.Min(before), value)
		}
		if factor >= outlierFactor {
			count++
		}
	}
	return count
}

func (f figure) ratio(a, b float64) float64 { return max(a, f.floor) / max(b, f.floor) }

// judge returns the verdict on the means, unless outliers contradict it.
func (f figure) judge(before, after []float64) Verdict {
	verdict := f.judgeMeans(before, after)
	outliers := f.outliers(before, after)
	switch {
	case verdict == Worse, outliers >= minOutliers:
		return Worse
	case outliers > 0:
		return Undecided
	}
	return verdict
}

// judgeMeans is a paired t-test of the ratios' logarithms. The event world needs it too: it repeats exactly, but any change of
// the code shuffles its random choices as a new seed would.
func (f figure) judgeMeans(before, after []float64) Verdict {
	seeds := len(before)
	logRatios := make([]float64, seeds)
	for i := range seeds {
		logRatios[i] = math.Log(f.ratio(after[i], before[i]))
	}
	shift := mean(logRatios)
	change := math.Abs(math.Expm1(shift))

	switch {
	case seeds < minSeeds && change > suspicion:
		return Undecided
	case change <= margin:
		return Same
	}

	noise := criticalT[min(seeds, maxSeeds)] * standardError(logRatios)
	hasRisen := shift > 0
	switch {
	case math.Abs(shift) <= noise:
		return Undecided
	case hasRisen == f.isMoreBetter:
		return Better
	default:
		return Worse
	}
}

func mean(values []float64) float64 {
	var sum float64
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// standardError returns that of the mean of at least two values.
func standardError(values []float64) float64 {
	centre := mean(values)
	var squares float64
	for _, v := range values {
		squares += (v - centre) * (v - centre)
	}

	count := float64(len(values))
	return math.Sqrt(squares / (count - 1) / count)
}
