package processes

import (
	"flag"
	"path/filepath"
	"testing"

	"grapevine/testnet/local"
	"grapevine/testnet/scenario"
)

var shapedPeer = flag.String("shaped.peer", "", "path of the peer program; scripts/soak.sh --shaped sets it")

const (
	shapedPeers = 7
	shapedRate  = 20e6 // bits a second
)

// This measurement confirms the simulators with real sockets and disks. The links have no delay.
func TestSoakShapedLinks(t *testing.T) {
	if *shapedPeer == "" {
		t.Skip("a measurement: run scripts/soak.sh --shaped")
	}

	for _, c := range []struct {
		name    string
		share   float64
		origins []int
	}{
		{"half of the links", 0.5, nil},
		{"a quarter through one member", 0.25, []int{shapedPeers - 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			plan := planned(t, func(s *scenario.Scenario) {
				s.Peers, s.Orderers, s.Ordering = shapedPeers, 4, "bft"
				s.Link = scenario.Link{Up: shapedRate, Down: shapedRate}
				s.Load.TxSize = 4000
				s.Load.TxRate = c.share * shapedRate / 8 / float64(s.Load.TxSize)
				s.Load.TxPeers = c.origins
				s.Load.Blocks, s.Load.Every = 40, second
			})
			cfg := local.Config{Dir: filepath.Join(t.TempDir(), "net"), Binary: *shapedPeer, Patience: hang}
			world := WithLinks{Warn: func(message string) { t.Log(message) }}
			o, err := world.Run(t.Context(), cfg, plan, scenario.Grapevine, nil)
			if err != nil {
				t.Fatal(err)
			}

			row := o.Row()
			t.Logf("p50 %.0f ms, p99 %.0f ms, %.2f copies, %d new leaders", row.Txs.AllP50, row.Txs.AllP99, row.Txs.Copies, row.LeaderChanges)
			if len(o.LostTxs)+o.Backlog+row.Txs.Refused+row.Txs.Reordered > 0 {
				t.Errorf("%+v, and lost %v", *row.Txs, o.LostTxs)
			}
		})
	}
}
