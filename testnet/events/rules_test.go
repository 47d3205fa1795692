package events

import (
	"testing"

	"grapevine/internal/test/seeds"
	"grapevine/internal/test/speedrules"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/scenario"
)

// ruleBounds has the bounds for the scenarios of the table in internal/test/speedrules. A bound on the median lies between the
// results with and without the rules that the scenario needs. If their spreads overlap, it is loose, and the row names another test.
// Each bound on the worst run holds for the seeds 1 to 25.
var ruleBounds = map[string][]seeds.Bound{
	"awaited-slices":       {seeds.AllP50.AtMost(450, 800)},
	"crashed-relays-all":   {seeds.AllP99.AtMost(20000, 28000), seeds.TxCopies.AtMost(1.85, 2.5)},
	"cut-relay":            {seeds.OwnP99.AtMost(2550, 3600)},
	"dead-relays":          {seeds.BlockP99.AtMost(400, 500)},
	"distant-voters":       {seeds.BlockP50.AtMost(325, 400)},
	"dropped-shards":       {seeds.BlockP99.AtMost(3700, 6200)},
	"empty-pools":          {seeds.BlockP99.AtMost(420, 600)},
	"far-relays":           {seeds.BlockP99.AtMost(400, 800)},
	"fast-chain-cut":       {seeds.Rejoin.AtMost(11000, 18000)},
	"few-hubs":             {seeds.AllP50.AtMost(4500, 7000)},
	"first-requests":       {seeds.AllP99.AtMost(490, 900)},
	"hub-overload":         {seeds.AllP99.AtMost(6000, 7500), seeds.BlockP99.AtMost(2800, 3500), seeds.Refused.AtMost(2450, 3000)},
	"idle-neighbours":      {seeds.BlockP50.AtMost(102, 130)},
	"large-missed-blocks":  {seeds.BlockP99.AtMost(3200, 4000)},
	"last-ranges":          {seeds.AllP50.AtMost(450, 1800)},
	"lasting-overload":     {seeds.AllP50.AtMost(1300, 2000)},
	"late-relay":           {seeds.BlockP50.AtMost(66, 160)},
	"leader-overload":      {seeds.NewLeaders.AtMost(0, 2)},
	"light-outage":         {seeds.Refused.AtMost(5, 20)},
	"light-sparse":         {seeds.TxCopies.AtMost(6.2, 7)},
	"long-queue":           {seeds.BlockP99.AtMost(4500, 6000)},
	"long-trips":           {seeds.AllP50.AtMost(1200, 1500)},
	"lossy-links":          {seeds.BlockP50.AtMost(510, 700)},
	"lossy-pushes":         {seeds.Copies.AtMost(2.05, 2.5)},
	"lossy-relays":         {seeds.BlockP50.AtMost(80, 140), seeds.BlockP99.AtMost(245, 330)},
	"lossy-stream":         {seeds.Copies.AtMost(2.15, 2.8)},
	"many-slow-members":    {seeds.Refused.AtMost(45, 170)},
	"mixed-pools":          {seeds.BlockP50.AtMost(150, 250)},
	"narrow-child":         {seeds.BlockP99.AtMost(5200, 8000), seeds.Copies.AtMost(1.31, 1.45)},
	"narrow-overload":      {seeds.BlockP50.AtMost(16000, 28000), seeds.Copies.AtMost(1.9, 2.4)},
	"narrow-producer":      {seeds.BlockP99.AtMost(1600, 2600)},
	"narrow-uplink":        {seeds.BlockP99.AtMost(5800, 8000)},
	"narrow-uplink-relay":  {seeds.BlockP50.AtMost(220, 350)},
	"near-narrow":          {seeds.AllP99.AtMost(30, 40), seeds.TxCopies.AtMost(3.15, 3.4)},
	"outage-backlog":       {seeds.OwnP99.AtMost(12000, 16000)},
	"pull-large":           {seeds.Copies.AtMost(1.3, 1.45)},
	"queue-and-new-leader": {seeds.Refused.AtMost(65, 140)},
	"queued-members":       {seeds.BlockP50.AtMost(4000, 6000), seeds.Rejoin.AtMost(26000, 34000)},
	"rare-large":           {seeds.AllP99.AtMost(600, 750)},
	"short-sparse":         {seeds.TxCopies.AtMost(3.4, 4)},
	"slow-downlinks":       {seeds.BlockP50.AtMost(290, 400)},
	"slowed-gateway":       {seeds.AllP50.AtMost(3100, 4600)},
	"slowed-members":       {seeds.AllP50.AtMost(17000, 22000), seeds.BlockP50.AtMost(15000, 18000)},
	"small-in-regions":     {seeds.BlockP50.AtMost(150, 200)},
	"small-many":           {seeds.BusiestUpload.AtMost(3.3, 4)},
	"small-stream":         {seeds.Copies.AtMost(1.8, 2)},
	"sparse-backlog":       {seeds.OwnP99.AtMost(14000, 30000)},
	"sparse-restart":       {seeds.OwnP99.AtMost(5100, 8000)},
	"sudden-load":          {seeds.Refused.AtMost(800, 1200), seeds.AllP50.AtMost(1700, 2000)},
	"three-regions":        {seeds.BusiestUpload.AtMost(1.6, 1.9)},
	"tiny-blocks":          {seeds.AllP50.AtMost(275, 350)},
	"txs-loss":             {seeds.AllP50.AtMost(165, 200)},
	"uneven-blocks":        {seeds.BlockP99.AtMost(2900, 3500)},
	"unheard-orderers":     {seeds.AllP50.AtMost(1200, 1700)},
	"unlucky-pools":        {seeds.BlockP99.AtMost(250, 350)},
	"unreached-orderer":    {seeds.AllP50.AtMost(1300, 2300)},
	"unreached-orderers":   {seeds.BlockP99.AtMost(1950, 4000)},
	"withheld-shards":      {seeds.BlockP99.AtMost(1750, 3200)},
	"withheld-stream":      {seeds.BlockP50.AtMost(350, 800)},
}

const moduleRoot = "../.."

func TestLargeRulesForSpeedKeepTheirGains(t *testing.T) {
	for name, bounds := range ruleBounds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, err := speedrules.FindScenario(moduleRoot, name)
			testkit.NoError(t, err)
			seeds.Check(t, Run, s, bounds...)
		})
	}
}

func TestEveryRuleWithAGainHasABound(t *testing.T) {
	rules, err := speedrules.Table(moduleRoot)
	testkit.NoError(t, err)

	for _, r := range rules {
		if r.ClaimsGain() && r.Guard == "" && len(ruleBounds[r.Scenario]) == 0 {
			t.Errorf("ruleBounds has no bound for %s, the scenario of %s", r.Scenario, r.ID())
		}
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
