package events

import (
	"testing"
	"time"

	"grapevine/internal/test/seeds"
	"grapevine/testnet/scenario"
)

// firewalled returns one of the benchmarks with firewalls, with a shorter load.
func firewalled(name string, length time.Duration) scenario.Scenario {
	s := loadScenario("firewall-" + name)
	s.Load.Every = scenario.Duration(length)
	return s
}

func TestLargeMembersBehindFirewallsUseTheHubs(t *testing.T) {
	for _, name := range []string{"hubs", "origin", "two", "crash"} {
		t.Run(name, func(t *testing.T) { seeds.Check(t, Run, firewalled(name, 15*time.Second), refusesNothing) })
	}
}

// The uplinks of the hubs allow 17 Mbit/s.
func TestLargeOverloadBehindFirewallsIsRefused(t *testing.T) {
	seeds.CheckCostly(t, Run, firewalled("overload", 20*time.Second), seeds.CommittedBits.AtLeast(8e6, 6e6), refusesSome)
}
