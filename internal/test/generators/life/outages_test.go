package life

import (
	"flag"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/test/generators/explore"
)

// In lives with outages no data is lost, but the network is hard to put together again: all peers have joined through one that may be
// gone, members only dial out, links are cut, and pools are small or full.

var onlyOutages = flag.Bool("outages", false, "give every life lasting outages")

func hasOutages(seed uint64) bool {
	isDrawn := slices.Contains([]uint64{2, 7, 17, 18}, seed%20)
	return *onlyOutages || isDrawn && !*onlyMishaps && !*onlySnapshots
}

// outageSetup is the part of a setup that only lives with outages have.
type outageSetup struct {
	Founder     int   // the only bootstrap peer of all others; never the anchor
	OnlyDialOut []int // the members whose published address leads nowhere, as behind a NAT
	PoolTxs     []int // pool_max_txs of each peer, repeated for further peers; zero: the default
}

const (
	// nowhere is the number of a host that does not exist.
	nowhere = 999
	// acquaintanceTime is how long new peers need to meet all others, and to store their addresses.
	acquaintanceTime = 20 * time.Second
)

const (
	retireAction      = "stop the founder"
	stopOrdererAction = "stop an orderer"
	partitionAction   = "part two sites"
	isolateAction     = "cut all links of a peer"
	cutAction         = "cut a link in one direction"
	mendAction        = "mend all links"
	lingerAction      = "let the faults last"
	backlogAction     = "submit a backlog"
	lowerAction       = "lower the limits"
)

// outageActions are the actions that only generateOutages chooses.
var outageActions = []action{
	{retireAction, 0, (*network).stopFounder},
	{stopOrdererAction, 0, (*network).stopOrderer},
	{partitionAction, 0, (*network).partition},
	{isolateAction, 0, (*network).isolate},
	{cutAction, 0, (*network).cutOneWay},
	{mendAction, 0, func(w *network, _ step) bool { w.cuts.Clear(); return true }},
	{lingerAction, 0, (*network).linger},
	{backlogAction, 0, (*network).submitBacklog},
	{lowerAction, 0, changing(lowerLimits)},
}

// outagePlots are sequences of actions, of which a life interleaves a few.
var outagePlots = [][]string{
	{partitionAction, "power failure", lingerAction},
	{partitionAction, backlogAction, lingerAction},
	{stopOrdererAction, lingerAction},
	{stopOrdererAction, backlogAction, "start"},
	{isolateAction, lowerAction, backlogAction, "restart"},
	{cutAction, cutAction, backlogAction},
}

// generateOutages returns a life with outages.
func generateOutages(seed uint64) (setup, []step) {
	rng := rand.New(rand.NewPCG(seed, 3))
	s := generateOutageSetup(rng, explore.UsesBFT(seed))

	var names []string
	if rng.IntN(4) > 0 {
		names = []string{retireAction}
	}
	for range 1 + rng.IntN(2) {
		names = interleave(rng, names, choose(rng, outagePlots...))
	}
	for range rng.IntN(4) {
		other := choose(rng, "stop", "kill", "start", "restart", "crash", "disconnect", "toggle the load", mendAction, lowerAction)
		names = interleave(rng, names, []string{other})
	}

	var steps []step
	favourite := rng.IntN(60)
	for _, name := range names {
		steps = append(steps, step{
			Action: name, Peer: choose(rng, favourite, favourite, rng.IntN(60)), Arg: rng.IntN(720), Millis: rng.IntN(choose(rng, 500, 6000)),
		})
	}
	return s, addRetirements(seed, s, addSmallDisk(seed, steps))
}

func generateOutageSetup(rng *rand.Rand, usesBFT bool) setup {
	s := setup{
		Orderers: choose(rng, 1, 1, 3), FirstOrderer: 1, BFT: usesBFT, Permissioned: rng.IntN(2) == 0, Coded: true,
		Lifetime: 1000, MaxLifetime: 1000, Keeps: []string{"all"}, LoadMillis: 3000,
		LatencyMillis: []int{1, choose(rng, 1, 5, 40), choose(rng, 1, 5, 40)},
		Outages:       &outageSetup{PoolTxs: choose(rng, []int{0}, []int{200}, []int{0, 200}, []int{2000, 0, 0})},
	}
	if usesBFT {
		s.Orderers = 4
	}
	s.Peers = max(3, 1+s.Orderers) + rng.IntN(2)
	s.Outages.Founder = 1 + rng.IntN(s.Peers-1)

	for i := range s.Peers {
		isOrderer := i >= s.FirstOrderer && i < s.FirstOrderer+s.Orderers
		if !isOrderer && i != s.Outages.Founder && rng.IntN(3) > 0 {
			s.Outages.OnlyDialOut = append(s.Outages.OnlyDialOut, i)
		}
	}
	return s
}

// route is one direction of the link between two peers.
type route struct{ from, to *peer }

func (w *network) stopFounder(s step) bool {
	p := w.peers()[w.setup.Outages.Founder]
	variant(s.Arg, p.stop, p.kill)()
	return true
}

func (w *network) stopOrderer(s step) bool {
	p := w.find(s, func(p *peer) bool { return p.runs() && p.rules().IsOrderer(p.key.Public()) })
	if p != nil {
		p.stop()
	}
	return p != nil
}

// partition takes each peer's site from a bit of the step's argument.
func (w *network) partition(s step) bool {
	w.cutOff(func(p *peer) bool { return s.Arg>>p.number&1 == 1 })
	return true
}

func (w *network) isolate(s step) bool {
	w.cutOff(func(p *peer) bool { return p == w.selected(s) })
	return true
}

// cutOff cuts the links between some peers and all others.
func (w *network) cutOff(isInside func(*peer) bool) {
	for _, from := range w.peers() {
		for _, to := range w.peers() {
			if isInside(from) != isInside(to) {
				w.cuts.Store(route{from, to}, true)
			}
		}
	}
}

func (w *network) cutOneWay(s step) bool {
	from, to := w.selected(s), variant(s.Arg, w.peers()...)
	w.cuts.Store(route{from, to}, true)
	return from != to
}

// linger outlasts the time-out of a connection, or also those of the failure detector and of the first dials.
func (w *network) linger(s step) bool {
	w.pass(variant(s.Arg, 35*time.Second, 90*time.Second))
	return true
}

// submitBacklog submits many transactions of one sender. The first one exceeds the limit of lowerLimits.
func (w *network) submitBacklog(s step) bool {
	p := w.find(s, (*peer).runs)
	expiry := p.height() + w.setup.Lifetime

	txs := []*block.Tx{w.clients.sign(clientKey, expiry, 2*loweredTxBytes)}
	for range variant(s.Arg, 5, 5, 300, 300, 300, 1500, 1500, 9000) { // the largest exceeds one inventory
		txs = append(txs, w.clients.sign(clientKey, expiry, 0))
	}
	return w.clients.submit(w.t.Context(), p, txs...)
}

const loweredTxBytes = 400

// lowerLimits leaves blocks large enough for a backlog to drain before it expires.
func lowerLimits(_ *network, _ *chain.Rules, s step) []chain.Step {
	return []chain.Step{
		{Action: chain.SetMaxTxBytes, Value: loweredTxBytes},
		{Action: chain.SetMaxBlockTxs, Value: variant[uint64](s.Arg, 100, 5000)},
	}
}
