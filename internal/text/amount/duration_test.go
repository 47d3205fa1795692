package amount

import (
	"encoding/json"
	"os"
	"testing"
)

func TestDurationsAreWrittenAsOnTheWebPage(t *testing.T) {
	raw, err := os.ReadFile("../../../web/testdata/durations.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases map[string]float64
	if err := json.Unmarshal(raw, &cases); err != nil {
		t.Fatal(err)
	}

	for want, ms := range cases {
		if got := FormatMillis(ms); got != want {
			t.Errorf("%v ms are written as %q, want %q", ms, got, want)
		}
	}
}
