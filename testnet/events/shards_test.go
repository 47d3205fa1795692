package events

import (
	"testing"

	"grapevine/internal/test/seeds"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// Each scenario needs a rule of package spread that no other one does. The bounds are 15 % above the medians of release 0.8.0.
func TestLargeShardsArriveDespiteNarrowLinksAndWithholding(t *testing.T) {
	for name, p99 := range map[string]int{"narrow-producer": 900, "dropped-shards": 3100, "withheld-shards": 1180} {
		t.Run(name, func(t *testing.T) {
			s := testkit.Must(scenario.Find("../bench/" + name + ".toml"))
			s.Checks.P99 = milliseconds(p99)
			seeds.Check(t, Run, s)
		})
	}
}
