package events

import (
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// firewalled returns one of the benchmarks with firewalls, with a shorter load.
func firewalled(t *testing.T, name string, length time.Duration) scenario.Scenario {
	t.Helper()
	s, err := scenario.Find("../bench/load/firewall-" + name + ".toml")
	testkit.NoError(t, err)
	s.Load.Every = scenario.Duration(length)
	return s
}

func TestLargeMembersBehindFirewallsUseTheHubs(t *testing.T) {
	for _, name := range []string{"hubs", "origin", "two", "crash"} {
		t.Run(name, func(t *testing.T) {
			s := firewalled(t, name, 15*time.Second)
			bound := s.Checks.AllP99.D()
			if f := runLoad(t, s).Txs; int64(f.AllP99) > bound.Milliseconds() || f.Refused+f.Reordered > 0 {
				t.Errorf("%+v, want a p99 of at most %v", *f, bound)
			}
		})
	}
}

// The uplinks of the hubs allow 17 Mbit/s.
func TestLargeOverloadBehindFirewallsIsRefused(t *testing.T) {
	f := runLoad(t, firewalled(t, "overload", 20*time.Second)).Txs
	if f.CommittedBits < 8e6 || f.Refused == 0 || f.Reordered > 0 {
		t.Errorf("%+v, want at least 8 Mbit/s", *f)
	}
}
