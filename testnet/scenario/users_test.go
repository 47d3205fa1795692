package scenario

import (
	"strings"
	"testing"
	"time"
)

// In a Poisson process, 1/e of the intervals are longer than the mean.
func TestRandomArrivalsHaveExponentialIntervals(t *testing.T) {
	times := planned(t, `load = {tx_rate = 1000, blocks = 10, every = "1s", arrivals = "random"}`).DrawArrivals(0)
	long := 0
	for i := 1; i < len(times); i++ {
		if times[i]-times[i-1] > time.Millisecond {
			long++
		}
	}
	if len(times) != 10_000 || long < 3500 || long > 3850 {
		t.Errorf("%d of %d intervals are longer than the mean, want about 3679 of 10000", long, len(times))
	}
}

func TestImpossibleTimingIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		`load = {tx_rate = 1, arrivals = "randon"}`:         `did you mean "random"?`,
		`load.arrivals = "random"`:                          "without load.tx_rate",
		`checks.rejoin = "1s"`:                              "without load.tx_rate",
		`settings.min_block_interval = "1s"`:                "without load.tx_rate",
		`settings.min_block_interval = "11s"`:               "want at most 10s",
		`settings.min_block_interval = "1.5ms"`:             "want whole milliseconds",
		`link.queue = "1m"`:                                 "want 0s to 10s",
		`class = [{name = "a", peers = [1], queue = "1s"}]`: "set link.queue too",
	} {
		if _, err := Parse("test", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
}
