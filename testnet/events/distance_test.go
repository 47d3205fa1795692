package events

import (
	"testing"
	"time"

	"grapevine/internal/test/seeds"
	"grapevine/testnet/scenario"
)

func TestLargeOnlyTheDistancesOnTheWayCount(t *testing.T) {
	for _, c := range []struct {
		name           string
		ownP99, allP99 int // in milliseconds
	}{
		{"distant-member", 30, 110},
		{"distant-quorum", 100, 100},
		{"narrow-regions", 330, 330}, // its near relays cannot carry the load alone
		{"narrow-near-relay", 450, 450},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := loadScenario(c.name)
			s.Checks.OwnP99, s.Checks.AllP99 = milliseconds(c.ownP99), milliseconds(c.allP99)
			seeds.Check(t, Run, s)
		})
	}
}

func TestLargeManyOrderersSendFewSeals(t *testing.T) {
	seeds.Check(t, Run, loadScenario("many-orderers"))
}

// The detour would take 100 ms.
func TestLargeEdgesNeedNoDistantHub(t *testing.T) { seeds.Check(t, Run, loadScenario("distant-hub")) }

// The detour would take 140 ms.
func TestLargeFourPeersNeedNoDistantRelay(t *testing.T) {
	seeds.Check(t, Run, loadScenario("distant-orderer"), seeds.OwnP50.AtMost(100, 140))
}

// If the leader went on relaying, the distant peer would have to request a slice of every batch.
func TestLargeLeaderStopsRelayingWhenItsLinkIsCut(t *testing.T) {
	s := loadScenario("distant-orderer")
	s.Load.Blocks = 4
	s.Faults = []scenario.Fault{{Kind: scenario.Cut, Between: []int{0, 1}, At: scenario.Duration(4 * time.Second)}}

	seeds.Check(t, Run, s, seeds.AllP50.AtMost(350, 700))
}

// A new load passes for a light one at first. If it then fills the near relays' uplinks, they stay behind for many seconds.
func TestLargeNewLoadSparesNarrowNearRelays(t *testing.T) {
	s := loadScenario("narrow-start")
	s.Checks.AllP99 = milliseconds(1500)

	seeds.Check(t, Run, s)
}

// Without the distant relays, the near ones would fall behind by seconds.
func TestLargeFullLinksUseDistantRelays(t *testing.T) {
	for _, name := range []string{"distant-full", "distant-full-origin", "distant-full-hubs"} {
		t.Run(name, func(t *testing.T) { seeds.Check(t, Run, loadScenario(name)) })
	}
}
