package speedrules

import (
	"fmt"
	"math"
	"testing"
)

// leastGain is by how much a figure has to get worse without a rule.
const leastGain = 0.15

// gain has a figure with and without a rule, for the same seeds. All values are positive.
type gain struct {
	with, without []float64
	isMoreBetter  bool
}

// logRatio returns the mean and the standard error of the logarithms of the factors by which the figure gets worse.
func (g gain) logRatio() (mean, standardError float64) {
	n := float64(len(g.with))
	mean = math.Log(geometricMean(g.without) / geometricMean(g.with))

	squares := 0.0
	for i := range g.with {
		deviation := math.Log(g.without[i]/g.with[i]) - mean
		squares += deviation * deviation
	}
	if g.isMoreBetter {
		mean = -mean
	}
	return mean, math.Sqrt(squares / max(n-1, 1) / n)
}

func geometricMean(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += math.Log(v)
	}
	return math.Exp(sum / float64(len(values)))
}

func (g gain) isShown() bool {
	mean, _ := g.logRatio()
	return mean >= math.Log1p(leastGain)
}

// isLost reports whether the gain misses leastGain by more than the noise. An unknown figure has lost it.
func (g gain) isLost() bool {
	mean, standardError := g.logRatio()
	return math.IsNaN(mean) || mean+3*standardError < math.Log1p(leastGain)
}

func (g gain) String() string {
	mean, _ := g.logRatio()
	return fmt.Sprintf("%s\t%s\t%+.0f %%\t%d", rounded(geometricMean(g.with)), rounded(geometricMean(g.without)), 100*math.Expm1(mean), len(g.with))
}

func rounded(value float64) string {
	if value < 10 {
		return fmt.Sprintf("%.2f", value)
	}
	return fmt.Sprintf("%.0f", value)
}

func TestGainIsLostOnlyBeyondTheNoise(t *testing.T) {
	with := []float64{100, 100, 100, 100}
	for name, c := range map[string]struct {
		gain
		wantShown, wantLost bool
	}{
		"clear":           {gain{with, []float64{120, 118, 122, 119}, false}, true, false},
		"noisy":           {gain{with, []float64{90, 140, 100, 120}, false}, false, false},
		"small":           {gain{with, []float64{105, 104, 106, 105}, false}, false, true},
		"no effect":       {gain{with, with, false}, false, true},
		"unknown":         {gain{with, []float64{math.NaN(), 200, 200, 200}, false}, false, true},
		"less throughput": {gain{with, []float64{80, 81, 79, 80}, true}, true, false},
		"more throughput": {gain{with, []float64{120, 121, 119, 120}, true}, false, true},
	} {
		if c.isShown() != c.wantShown || c.isLost() != c.wantLost {
			t.Errorf("%s: shown %v, lost %v; want %v and %v", name, c.isShown(), c.isLost(), c.wantShown, c.wantLost)
		}
	}
}
