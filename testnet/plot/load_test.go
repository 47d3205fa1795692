package plot

import (
	"math"
	"path/filepath"
	"testing"

	"grapevine/testnet/outcome"
)

// A logarithmic axis has no place for such runs.
func TestLoadChartOmitsRunsWithoutLatency(t *testing.T) {
	unknown := outcome.Figure(math.NaN())
	curve := LoadCurve{Name: "stalled", Runs: []outcome.TxFigures{{}, {AllP50: unknown, AllP99: unknown}}}
	chart := LoadChart{LinkRate: 50e6, Curves: []LoadCurve{curve}}
	if err := chart.Write(filepath.Join(t.TempDir(), "load.svg")); err != nil {
		t.Error(err)
	}
}
