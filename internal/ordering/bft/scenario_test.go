package bft

import (
	"math/rand/v2"
	"slices"
)

type wipes uint8

const (
	noWipes  wipes = iota
	fewWipes       // so few that a quorum remains
	anyWipes
)

// scenario describes a run. Network, disks and processes fail until stable. Then clients submit for the time load.
type scenario struct {
	family     string
	n          int
	seed       uint64
	strategies []strategy // by orderer
	only       string     // the kind of violation that counts; "": all

	stable, load       ms
	timeout, cut, sync ms
	minDelay, maxDelay ms
	bodyDelay          ms
	appendDelay        ms      // what a ledger takes beyond a sync
	overlapping        uint64  // the keys that propose early and send partial seals; the others behave as orderers of release 0.4.0
	gap                ms      // the mean time between transactions
	loss               float64 // once the network is stable
	lostGossip         float64 // the share of the transactions that only one orderer gets
	closing            float64 // the share of the blocks that end the set
	blockTxs, poolTxs  int
	limit              ms // for a transaction's wait; 0: none

	storm        bool // until stable, the fate of a message depends on its height, round, kind and receiver
	lateWishes   bool // wishes take the longest delay, and all else the shortest
	blackout     ms   // nothing arrives for so long before stable
	crashOn      Kind // unless it is Wish, an orderer often crashes just after it has sent this kind
	wipes        wipes
	hangLater    bool // f orderers hang when the wiped or restored ones are back
	loneTx       bool // orderer 2 has a transaction that all others refuse
	stopsLeader  bool
	wipesLeader  bool
	wishesAlways bool // the last orderer wishes for a high round, and must cause no change
	deafCensors  bool // censors ignore all wishes
	deafLedger   bool // the pool of a lagging orderer refuses all transactions
	lagInTurns   bool // the ledgers of the correct orderers lag one after the other
	allClose     bool // the faulty orderers' blocks end the set too
	hasStandby   bool // each set leaves out one of the keys
	freezes      bool
	sloppy       bool // the forgers also send invalid messages and far rounds, which cost them their slots
	safetyOnly   bool
}

// families are the kinds of random schedules.
var families = []string{"forgers", "hunt", "mixed", "outage", "twins", "restores", "wipes", "forgers and wipes", "freeze", "leaders", "picky", "crash after Prepare", "crash after RoundChange",
	"overlap", "changing orderers"}

var faultyLeaders = []strategy{silent, slow, censor, withholder, forger, impostor, early}

// newScenario draws a scenario of a family. A family may also be the name of a strategy, or one that only a test of a rule needs.
func newScenario(family string, n int, seed uint64) scenario {
	r, f := rand.New(rand.NewPCG(seed, 1)), (n-1)/3
	s := scenario{
		family: family, n: n, seed: seed, strategies: slices.Repeat([]strategy{correct}, n),
		stable: 5000 + r.Int64N(15_000), load: 7000, timeout: 1000, cut: 300, sync: 5, minDelay: 5, maxDelay: []ms{6, 25, 50}[r.IntN(3)],
		gap: 400, loss: []float64{0, 0.01}[r.IntN(2)], lostGossip: 0.2, blockTxs: 200, poolTxs: 2000,
		storm: r.IntN(2) == 0, lateWishes: r.IntN(4) == 0, sloppy: r.IntN(3) == 0, deafCensors: seed/64%2 == 1,
	}
	order := r.Perm(n)
	if first := r.IntN(n) * r.IntN(2); family == "leaders" || r.IntN(2) == 0 { // the faulty orderers lead one after the other
		for i := range order {
			order[i] = (i + first) % n
		}
	}
	corrupt := func(count int, from ...strategy) {
		for _, key := range order[:count] {
			s.strategies[key] = from[r.IntN(len(from))]
		}
	}
	if !s.setRandomFamily(r, f, corrupt) && !s.setSpecialFamily(corrupt) {
		corrupt(f, strategy(family))
	}
	if family == "picky" {
		s.strategies[order[n-1]] = picky
	}
	return s
}

// hunt shortens the time-outs, for many rounds.
func (s *scenario) hunt() {
	s.timeout, s.cut, s.minDelay, s.maxDelay, s.sync, s.gap = 500, 30, 3, 30, 5, 300
	s.storm, s.stable, s.load, s.safetyOnly = true, 20_000, 0, true
}

func (s *scenario) setRandomFamily(r *rand.Rand, f int, corrupt func(int, ...strategy)) bool {
	switch s.family {
	case "forgers":
		corrupt(f, forger)
	case "hunt", "crash after Prepare", "crash after RoundChange":
		corrupt(f, forger)
		s.hunt()
		s.crashOn = map[string]Kind{"crash after Prepare": Prepare, "crash after RoundChange": RoundChange}[s.family]
	case "mixed":
		corrupt(f, faultyLeaders...)
		s.closing = 0.1
	case "outage":
		corrupt(f, silent, early, censor)
		s.blackout, s.stable, s.gap = 45_000, s.stable/2+45_000, 1500
	case "leaders": // the network is stable from the start, so that the promised limit holds
		corrupt(f, faultyLeaders...)
		s.stable, s.gap, s.limit = 0, 150, 2000+3000*ms(max(f, 1))
	case "twins":
		corrupt(f, twin)
	case "restores":
		corrupt(f, restored)
		s.hangLater, s.closing = r.IntN(2) == 0, 0.05
	case "wipes":
		corrupt(max(f-1, 0), forger, silent)
		s.wipes, s.hangLater, s.closing = fewWipes, true, 0.05
	case "forgers and wipes":
		corrupt(f, forger)
		if s.wipes, s.safetyOnly, s.load = anyWipes, true, 2000; s.storm {
			s.hunt()
		}
	case "freeze":
		corrupt(f, forger)
		s.freezes, s.safetyOnly, s.load = true, true, 3000
		s.crashOn = []Kind{Wish, Sign}[r.IntN(2)]
	case "picky":
		corrupt(f, silent)
	case "overlap": // most blocks are early, and orderers crash between a decision and its seal
		corrupt(f, faultyLeaders...)
		s.overlapping, s.gap, s.stable, s.load, s.closing, s.crashOn = everyKey, 60, s.stable/2, 3000, 0.1, Sign
	case "changing orderers":
		s.n, s.strategies, s.hasStandby = s.n+1, append(s.strategies, correct), true
		s.overlapping, s.gap, s.stable, s.load, s.closing, s.crashOn = everyKey, 60, s.stable/2, 3000, 0.2, Sign
	default:
		return false
	}
	return true
}

func (s *scenario) setSpecialFamily(corrupt func(int, ...strategy)) bool {
	switch s.family {
	case "crashes":
	case "late wishes":
		corrupt(1, censor)
		s.lateWishes, s.stable, s.maxDelay = true, 0, 100
	case "slow ledger": // the censor and two others make blocks faster than the last orderer appends them
		s.strategies[0], s.strategies[s.n-1] = censor, lagging
		s.stable, s.loss, s.limit, s.deafCensors, s.deafLedger = 0, 0, 5000, true, true
	case "slow ledgers":
		s.strategies[0] = censor
		s.stable, s.loss, s.limit, s.deafCensors, s.lagInTurns = 0, 0, 5000, true, true
	case "changing rules": // the censor includes the administrators' changes, of which there are several a second
		s.strategies[0] = censor
		s.stable, s.loss, s.limit, s.deafCensors, s.closing, s.allClose = 0, 0, 5000, true, 0.5, true
	case "slow blocks": // a block takes longer than the time-out
		s.bodyDelay, s.stable = 1500, 0
	case "overload":
		s.stable, s.gap, s.blockTxs, s.poolTxs, s.loss = 0, 3, 10, 600, 0
	case "lone transaction":
		s.strategies[s.n-1] = silent
		s.loneTx, s.stable, s.loss, s.lostGossip, s.limit = true, 0, 0, 0, 900
	case "private transactions": // each reaches only one orderer, and a faulty orderer supports every complaint
		s.strategies[s.n-1] = silent
		s.stable, s.loss, s.lostGossip, s.gap, s.wishesAlways = 0, 0, 1, 1500, true
	case "slow appends": // as "private transactions", and two blocks just fit into the time that the watch allows
		s.strategies[s.n-1] = silent
		s.stable, s.loss, s.lostGossip, s.gap, s.wishesAlways = 0, 0, 1, 300, true
		s.overlapping, s.appendDelay, s.cut, s.maxDelay = everyKey, 680, 0, 6
	case "overlapped changes":
		s.overlapping, s.stable, s.loss, s.lostGossip, s.gap, s.cut, s.closing, s.limit = everyKey, 0, 0, 0, 30, 0, 0.3, 900
	case "wiped leader":
		s.wipesLeader, s.stable, s.loss, s.lostGossip, s.limit = true, 0, 0, 0, 900
	case "planned stop":
		s.stopsLeader, s.stable, s.loss, s.lostGossip, s.limit = true, 0, 0, 0, 900
	case "early leader":
		corrupt(1, early)
		s.limit = 5000
	default:
		return false
	}
	return true
}
