package amount

import "testing"

func TestRatesParseAsTheyArePrinted(t *testing.T) {
	for _, text := range []string{"50mbit", "50 Mbit/s", "50.00 Mbit/s", "0.05Gbit/s", "50000 kbit/s"} {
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
