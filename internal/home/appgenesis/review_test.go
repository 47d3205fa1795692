package appgenesis

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"grapevine/chain"
)

func TestMissingRuleIsLoggedOnceAndNotInAReplay(t *testing.T) {
	var log strings.Builder
	review := Review{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	for i, age := range []time.Duration{time.Hour, 0, 0} {
		review.Block(time.Now().Add(-age), &chain.Rules{})
		if strings.Count(log.String(), "--set skipping=prefix") != min(i, 1) {
			t.Errorf("after block %d the log is %q", i+1, &log)
		}
	}
}
