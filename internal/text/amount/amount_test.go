package amount

import (
	"testing"
	"time"
)

func TestRatesParseAsTheyArePrinted(t *testing.T) {
	for _, text := range []string{"50mbit", "50Mbps", "50000kbps", "50 Mbit/s", "50.00 Mbit/s", "0.05Gbit/s", "50000 kbit/s"} {
		if got, err := Rates.Parse(text); got != 50e6 || err != nil {
			t.Errorf("%q: got %d, %v", text, got, err)
		}
	}
	for _, text := range []string{"50/s", "50 MB/s", "50mbit/s/s"} {
		if got, err := Rates.Parse(text); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
}

func TestSharesAreNumbersOrPercentages(t *testing.T) {
	for text, want := range map[string]float64{"0": 0, "1": 1, "1e-3": 0.001, "1%": 0.01, "25 %": 0.25, "0.7%": 0.007, "100%": 1} {
		for _, form := range []string{text, FormatShare(want)} {
			if got, err := ParseShare(form); got != want || err != nil {
				t.Errorf("%q: got %v, %v, want %v", form, got, err, want)
			}
		}
	}
	for _, text := range []string{"", "%", "2", "101%", "-1%", "NaN", "1%%", "0,5%"} {
		if got, err := ParseShare(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func TestTimesAreLocalUnlessTheyHaveAZone(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 30, 0, 0, time.FixedZone("", 2*3600))
	const invalid = "0001-01-01 00:00:00"
	for text, want := range map[string]string{
		"now":                           "2026-02-28 22:30:00",
		"today":                         "2026-02-28 22:00:00",
		"yesterday":                     "2026-02-27 22:00:00",
		"90m":                           "2026-02-28 21:00:00",
		"2026-01-02":                    "2026-01-01 22:00:00",
		"2026-01-02 14:30":              "2026-01-02 12:30:00",
		"2026-01-02T14:30:05Z":          "2026-01-02 14:30:05",
		"2026-01-02 14:30:05.120-01:00": "2026-01-02 15:30:05", // as the commands print it
		"":                              invalid,
		"7d":                            "2026-02-21 22:30:00",
		"2m5s ago":                      "2026-02-28 22:27:55",
		"00:00":                         "2026-02-28 22:00:00",
		"00:10:05.120":                  "2026-02-28 22:10:05",
		"2026-01-02T14:30Z":             "2026-01-02 14:30:00",
		"2026-01-02 14:30 UTC":          "2026-01-02 14:30:00",
		"2026-01-02 14:30:00 +0100":     "2026-01-02 13:30:00",
		"2026-01-02T14:30:00+0530":      "2026-01-02 09:00:00",
		"2026-01-02 14:30 CST":          invalid,
		"12":                            invalid,
		"+1h":                           invalid,
		"2026-02-30":                    invalid,
	} {
		parsed, err := ParseTime(text, now)
		if got := parsed.UTC().Format(time.DateTime); got != want || (err != nil) != (want == invalid) {
			t.Errorf("%q is %s, want %s", text, got, want)
		}
	}
}

func TestDurationsHaveDaysAndSpaces(t *testing.T) {
	for text, want := range map[string]string{
		"0": "0s", "-1m30s": "-1m30s", "7d": "168h0m0s", "1.5 days": "36h0m0s", "1d 2h3min": "26h3m0s",
		"1w": "168h0m0s", "50msec": "50ms", "0.35 s": "350ms", "500 µs": "500µs", " 010s\r\n": "10s",
	} {
		if got, err := ParseDuration(text); got.String() != want || err != nil {
			t.Errorf("%q: got %v, %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "5", "d", ".d", "1 5s", "1,5s", "1d5", "1d-1h", "1M", "1 month", "300000d", "100000d100000d"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func TestSizesParseAsTheyArePrinted(t *testing.T) {
	for text, want := range map[string]int64{"4KB": 4000, "50gb": 50e9, "1.2 KiB": 1228, "010 B": 10} {
		if got, err := Sizes.Parse(text); got != want || err != nil {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"4Kb", "1.5B", "0.0001kB", "4Mbps"} {
		if got, err := Sizes.Parse(text); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
}
