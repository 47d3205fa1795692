package packets

import (
	"context"
	"os"
	"testing"

	"grapevine/internal/test/seeds"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

func TestSoakLoadScenariosKeepTheirChecks(t *testing.T) {
	if os.Getenv("GRAPEVINE_LOADS") == "" {
		t.Skip("a campaign: run scripts/soak.sh --loads")
	}
	for _, s := range seeds.Files(t, "../bench/load", scenario.Packets) {
		t.Run(s.Name, func(t *testing.T) {
			world := func(_ context.Context, p *scenario.Plan, protocol string, _ func(float64)) (*outcome.Outcome, error) {
				return playing(t, p, protocol), nil
			}
			seeds.Check(t, world, s)
		})
	}
}
