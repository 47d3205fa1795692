package events

import (
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

func TestLargeOnlyTheDistancesOnTheWayCount(t *testing.T) {
	for _, c := range []struct {
		name           string
		ownP99, allP99 float64 // in milliseconds
	}{
		{"distant-member", 30, 110},
		{"distant-quorum", 100, 100},
		{"narrow-regions", 330, 330}, // its near relays cannot carry the load alone
		{"narrow-near-relay", 450, 450},
	} {
		s := testkit.Must(scenario.Find("../bench/load/" + c.name + ".toml"))

		f := runLoad(t, s).Txs
		if float64(f.OwnP99) > c.ownP99 || float64(f.AllP99) > c.allP99 {
			t.Errorf("%s: the p99 is %v ms at the own peer, and %v ms at all; want at most %v and %v", c.name, f.OwnP99, f.AllP99, c.ownP99, c.allP99)
		}
	}
}

func TestLargeManyOrderersSendFewSeals(t *testing.T) {
	s := testkit.Must(scenario.Find("../bench/load/many-orderers.toml"))

	if copies := runLoad(t, s).Txs.Copies; copies > 10 {
		t.Errorf("a peer receives %v bytes for each committed one, want at most 10", copies)
	}
}

func TestLargeEdgesNeedNoDistantHub(t *testing.T) {
	s := testkit.Must(scenario.Find("../bench/load/distant-hub.toml"))

	if p99 := runLoad(t, s).Txs.OwnP99; p99 > 70 {
		t.Errorf("the p99 is %v ms, want clearly less than the detour of 100 ms", p99)
	}
}

func TestLargeFourPeersNeedNoDistantRelay(t *testing.T) {
	s := testkit.Must(scenario.Find("../bench/load/distant-orderer.toml"))

	if p50 := runLoad(t, s).Txs.OwnP50; p50 > 100 {
		t.Errorf("the p50 is %v ms, want clearly less than the detour of 140 ms", p50)
	}
}

// If the leader went on relaying, the distant peer would have to request a slice of every batch.
func TestLargeLeaderStopsRelayingWhenItsLinkIsCut(t *testing.T) {
	s := testkit.Must(scenario.Find("../bench/load/distant-orderer.toml"))
	s.Load.Blocks = 4
	s.Faults = []scenario.Fault{{Kind: scenario.Cut, Between: []int{0, 1}, At: scenario.Duration(4 * time.Second)}}

	if p50 := runLoad(t, s).Txs.AllP50; p50 > 350 {
		t.Errorf("the p50 at all peers is %v ms, want at most 350", p50)
	}
}

// A new load passes for a light one at first. If it then fills the near relays' uplinks, they stay behind for many seconds.
func TestLargeNewLoadSparesNarrowNearRelays(t *testing.T) {
	s := testkit.Must(scenario.Find("../bench/load/narrow-start.toml"))

	for s.Seed = 1; s.Seed <= 6; s.Seed++ {
		if p99 := runLoad(t, s).Txs.AllP99; p99 > 3000 {
			t.Errorf("seed %d: the p99 is %v ms, want at most 3,000", s.Seed, p99)
		}
	}
}

// Without the distant relays, the near ones would fall behind by seconds.
func TestLargeFullLinksUseDistantRelays(t *testing.T) {
	for _, name := range []string{"distant-full", "distant-full-origin", "distant-full-hubs"} {
		s := testkit.Must(scenario.Find("../bench/load/" + name + ".toml"))

		if f := runLoad(t, s).Txs; f.AllP99 > 900 || f.Refused > 0 {
			t.Errorf("%s: the p99 is %v ms, and %d transactions are refused; want at most 900, and none", name, f.AllP99, f.Refused)
		}
	}
}
