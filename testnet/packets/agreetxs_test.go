package packets

import (
	"fmt"
	"math"
	"testing"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// Both simulated worlds give about the same end-to-end figures for users' transactions.
func TestSoakWorldsAgreeOnTransactions(t *testing.T) { worldsAgreeOnTransactions(t, 1, 4) }

func worldsAgreeOnTransactions(t *testing.T, counts ...int) {
	for _, orderers := range counts {
		t.Run(fmt.Sprint(orderers, " orderers"), func(t *testing.T) {
			t.Parallel()
			p := planned(t, func(s *scenario.Scenario) {
				s.Peers, s.Orderers, s.Ordering = 6, orderers, scenario.BFT
				s.Load.TxRate, s.Load.TxSize, s.Load.Blocks = 200, 1000, 2
			})
			o := playing(t, p, grapevine)
			judge(t, p, o)
			a, b := inEventWorld(t, p, grapevine).Row().Txs, o.Row().Txs
			t.Logf("in events %+v, in packets %+v", *a, *b)
			for name, pair := range map[string][2]outcome.Figure{
				"own p50": {a.OwnP50, b.OwnP50}, "all p50": {a.AllP50, b.AllP50}, "all p99": {a.AllP99, b.AllP99}, "copies": {a.Copies, b.Copies},
			} {
				testkit.AtMost(t, "difference of the worlds in "+name, math.Abs(float64(pair[0]/pair[1])-1), 0.25)
			}
		})
	}
}
