package amount

import (
	"strings"
	"testing"
)

func TestAmbiguousTextsAreToldHowTheyAreRead(t *testing.T) {
	for text, want := range map[string]string{
		"1.000d":      "as 1d, with a decimal point: write that, or 1000d",
		"20.000 GB":   "as 20 GB,",
		"1.500":       "as 1.5,",
		"1.125GB":     "as 1.1250GB,",
		"50ms 10msec": "the sum, 60ms",
		"07:00-09:00": "07:00 in the zone UTC-09:00",
		"500kbps":     "as 500kbit",
	} {
		if got := Ambiguity(text); !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestClearTextsGetNoWarning(t *testing.T) {
	for _, text := range []string{"", "0.125s", "1.5GB", "1.1250GB", "1000.000d", "1.234s", "1d 12h", "07:00+02:00", "2026-01-02 07:00-09:00", "10.100.0.1"} {
		if got := Ambiguity(text); got != "" {
			t.Errorf("%q: %s", text, got)
		}
	}
}
