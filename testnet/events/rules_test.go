package events

import (
	"testing"

	"grapevine/internal/test/seeds"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// ruleBounds has the bounds for each scenario in testnet/bench/rules that runs in the event simulator. Each bound lies between the
// results with and without the rule that the scenario needs.
var ruleBounds = map[string][]seeds.Bound{
	"awaited-slices":       {seeds.AllP50.AtMost(260, 600)},
	"dropped-shards":       {seeds.BlockP99.AtMost(3100, 6200)},
	"empty-pools":          {seeds.BlockP99.AtMost(420, 600)},
	"far-relays":           {seeds.BlockP99.AtMost(300, 500)},
	"few-hubs":             {seeds.AllP50.AtMost(4500, 7000)},
	"first-requests":       {seeds.AllP99.AtMost(490, 600)},
	"idle-neighbours":      {seeds.BlockP50.AtMost(102, 130)},
	"large-missed-blocks":  {seeds.BlockP99.AtMost(3200, 4000)},
	"last-ranges":          {seeds.AllP50.AtMost(300, 900)},
	"lasting-overload":     {seeds.AllP50.AtMost(1300, 2000)},
	"late-relay":           {seeds.BlockP50.AtMost(66, 160)},
	"light-outage":         {seeds.Refused.AtMost(5, 20)},
	"long-queue":           {seeds.BlockP99.AtMost(4500, 6000)},
	"long-trips":           {seeds.AllP50.AtMost(1200, 1500)},
	"lossy-links":          {seeds.BlockP50.AtMost(510, 700)},
	"lossy-relays":         {seeds.BlockP50.AtMost(80, 140)},
	"many-slow-members":    {seeds.Refused.AtMost(45, 90)},
	"narrow-overload":      {seeds.BlockP50.AtMost(14500, 18000)},
	"narrow-producer":      {seeds.BlockP99.AtMost(900, 1800)},
	"narrow-uplink":        {seeds.BlockP99.AtMost(5800, 8000)},
	"pull-large":           {seeds.Copies.AtMost(1.3, 1.45)},
	"queue-and-new-leader": {seeds.Refused.AtMost(45, 100)},
	"slowed-gateway":       {seeds.AllP50.AtMost(2100, 2700)},
	"slowed-members":       {seeds.AllP50.AtMost(17000, 22000)},
	"sparse-backlog":       {seeds.OwnP99.AtMost(14000, 20000)},
	"sparse-restart":       {seeds.OwnP99.AtMost(4500, 7000)},
	"uneven-blocks":        {seeds.BlockP99.AtMost(2900, 3500)},
	"unheard-orderers":     {seeds.AllP50.AtMost(1000, 1500)},
	"unlucky-pools":        {seeds.BlockP99.AtMost(250, 350)},
	"unreached-orderer":    {seeds.AllP50.AtMost(1300, 1800)},
	"withheld-shards":      {seeds.BlockP99.AtMost(1180, 2360)},
}

// Each scenario needs one rule for speed, whose comment names it.
func TestLargeRulesForSpeedKeepTheirGains(t *testing.T) {
	for _, s := range seeds.Files(t, "../bench/rules", scenario.Events) {
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			bounds := ruleBounds[s.Name]
			if len(bounds) == 0 {
				t.Fatal("ruleBounds has no bound for this file")
			}
			seeds.Check(t, Run, s, bounds...)
		})
	}
}

// The bound lies between the p99 with the longer wait for slices, 1.0 s, and the p99 without it, 1.2 s.
func TestLargeBlocksWaitLongerForSlicesBehindFirewalls(t *testing.T) {
	seeds.Check(t, Run, testkit.Must(scenario.Find("consortium")), seeds.AllP99.AtMost(1070, 1500))
}

// If relays got more time after a longer route, as on full links, the producer's window would shrink, and the p99 would be 7.3 s.
func TestLargeLongerRouteIsNoFullLink(t *testing.T) {
	seeds.Check(t, Run, testkit.Must(scenario.Find("reroute")), seeds.BlockP99.AtMost(3000, 6500))
}
