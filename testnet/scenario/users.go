package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/genesis"
)

// The values of Load.Arrivals.
const (
	EvenArrivals   = "even"
	RandomArrivals = "random"
)

// TxLoad is a stream of users' transactions. Each has its own senders, and its own figures in the result. An extra load
// lies within the time of the main one.
type TxLoad struct {
	Name    string   `toml:"name"`
	TxRate  float64  `toml:"tx_rate"`            // transactions per second
	TxSize  Bytes    `toml:"tx_size,omitzero"`   // by default Load.TxSize
	TxPeers []int    `toml:"tx_peers,omitempty"` // by default those of the main load
	At      Duration `toml:"at,omitzero"`        // when it begins; by default with the main load
	For     Duration `toml:"for,omitzero"`       // by default until the main load ends
}

// Count returns the number of transactions of a load that TxLoads has returned.
func (l TxLoad) Count() int { return int(l.TxRate * l.For.D().Seconds()) }

// TxLoads returns the main load of users' transactions and the extra ones, with all defaults filled in. It returns none
// if the scenario has no tx_rate.
func (s Scenario) TxLoads() []TxLoad {
	if s.Load.TxRate == 0 {
		return nil
	}
	main := TxLoad{
		Name: "main", TxRate: s.Load.TxRate, TxSize: s.Load.TxSize, TxPeers: s.TxPeers(),
		At: s.Load.First, For: Duration(s.Load.Blocks) * s.Load.Every,
	}

	loads := []TxLoad{main}
	for _, l := range s.Load.Extra {
		l.TxSize = cmp.Or(l.TxSize, main.TxSize)
		l.At = cmp.Or(l.At, main.At)
		l.For = cmp.Or(l.For, main.At+main.For-l.At)
		if l.TxPeers == nil {
			l.TxPeers = main.TxPeers
		}
		loads = append(loads, l)
	}
	return loads
}

// DrawArrivals returns when each transaction of a load is due, ascending and from the load's beginning. The load is an index
// of TxLoads. The times are independent and uniform, as in a Poisson process with a given count. They are nil if arrivals are even.
func (s Scenario) DrawArrivals(load int) []time.Duration {
	if s.Load.Arrivals != RandomArrivals {
		return nil
	}
	l := s.TxLoads()[load]
	rng := s.LoadRandom(load, "arrivals", 0)

	times := make([]time.Duration, l.Count())
	for i := range times {
		times[i] = time.Duration(rng.Int64N(int64(l.For)))
	}
	slices.Sort(times)
	return times
}

// validateExtraLoads checks the extra loads of a scenario with a tx_rate.
func (s Scenario) validateExtraLoads(v *validation) {
	v.require(len(s.Load.Extra) <= maxItems, "%d extra loads: want %d at most", len(s.Load.Extra), maxItems)
	if v.err != nil { // the defaults need a valid main load
		return
	}
	loads := s.TxLoads()
	begin, end := loads[0].At, loads[0].At+loads[0].For

	for i, l := range loads[1:] {
		what := fmt.Sprintf("load.extra[%d]", i)
		isTaken := slices.ContainsFunc(loads[:i+1], func(other TxLoad) bool { return other.Name == l.Name })
		v.require(oneLine(l.Name), "%s.name %q: want a name, on one line", what, l.Name)
		v.require(!isTaken, "%s.name %q: another load has this name: want a unique one", what, l.Name)

		v.require(l.TxRate > 0 && l.TxRate <= maxTxRate, "%s.tx_rate %v: want more than 0, and %d at most", what, l.TxRate, maxTxRate)
		v.require(l.TxSize >= block.TxOverhead && l.TxSize <= maxTx,
			"%s.tx_size %s: want %s to %s", what, l.TxSize, Bytes(block.TxOverhead), Bytes(maxTx))
		s.validatePeers(v, what+".tx_peers", l.TxPeers)

		v.require(begin <= l.At && l.At < end, "%s.at %s: want a time of the main load, from %s to %s", what, l.At, begin, end)
		v.require(l.For <= end-l.At, "%s.for %s: the main load ends at %s: want %s at most", what, l.For, end, end-l.At)
		v.require(l.Count() > 0, "%s.tx_rate %v for %s gives no transaction: want more", what, l.TxRate, l.For)
	}
}

// TxPeers returns the peers to which users submit transactions.
func (s Scenario) TxPeers() []int {
	if s.Load.TxPeers != nil {
		return s.Load.TxPeers
	}
	all := make([]int, s.Peers)
	for i := range all {
		all[i] = i
	}
	return all
}

// validateUsers checks the keys that concern users' transactions.
func (s Scenario) validateUsers(v *validation) {
	l, c := s.Load, s.Checks
	v.require(l.TxRate >= 0 && l.TxRate <= maxTxRate, "load.tx_rate %v: want 0 to %d a second", l.TxRate, maxTxRate)
	s.validatePeers(v, "load.tx_peers", l.TxPeers)
	v.duration(s.Settings.BlockTimeout, "settings.block_timeout", maxTime)
	s.Settings.validateInterval(v)
	v.oneOf(cmp.Or(l.Arrivals, EvenArrivals), "load.arrivals", []string{EvenArrivals, RandomArrivals})
	v.duration(c.Rejoin, "checks.rejoin", maxTime)
	v.duration(c.AllP99, "checks.all_p99", maxTime)
	v.duration(c.OwnP99, "checks.own_p99", maxTime)
	v.require(c.TxDrift >= 0 && c.TxDrift <= MaxPeers, "checks.tx_drift %v: want 0 (no bound) to %d", c.TxDrift, MaxPeers)
	v.require(c.Copies >= 0 && c.Copies <= MaxPeers, "checks.copies %v: want 0 (no bound) to %d", c.Copies, MaxPeers)
	if l.TxRate > 0 {
		v.require(!l.Warm.any(), "load.warm %v with a tx_rate: gossip brings users' transactions to the pools: leave one of them out", l.Warm)
		v.require(l.Young == 0, "load.young %v with a tx_rate: users submit at any time: leave one of them out", l.Young)
		v.require(l.Blocks > 0, "load.tx_rate %v with no blocks: nothing would be submitted: want blocks", l.TxRate)
		s.validateExtraLoads(v)
		return
	}
	const remedy = "without load.tx_rate: there are no users' transactions: set a rate, or leave the key out"
	v.require(len(l.Extra) == 0, "load.extra %s", remedy)
	v.require(l.TxPeers == nil, "load.tx_peers %v %s", l.TxPeers, remedy)
	v.require(s.Settings.BlockTimeout == 0, "settings.block_timeout %s %s", s.Settings.BlockTimeout, remedy)
	v.require(s.Settings.MinBlockInterval == 0, "settings.min_block_interval %s %s", s.Settings.MinBlockInterval, remedy)
	v.require(l.Arrivals == "", "load.arrivals %q %s", l.Arrivals, remedy)
	v.require(c.Rejoin == 0, "checks.rejoin %s %s", c.Rejoin, remedy)
	v.require(!s.Settings.GossipTxs, "settings.gossip_txs %s", remedy)
	v.require(c.AllP99 == 0, "checks.all_p99 %s %s", c.AllP99, remedy)
	v.require(c.OwnP99 == 0, "checks.own_p99 %s %s", c.OwnP99, remedy)
	v.require(c.TxDrift == 0, "checks.tx_drift %v %s", c.TxDrift, remedy)
	v.require(!c.InOrder, "checks.in_order %s", remedy)
	v.require(c.Copies == 0, "checks.copies %v %s", c.Copies, remedy)
}

// validateInterval requires a min_block_interval that a genesis can have.
func (s Settings) validateInterval(v *validation) {
	interval := s.MinBlockInterval.D()
	v.require(interval >= 0 && interval%time.Millisecond == 0, "settings.min_block_interval %s: want whole milliseconds", interval)

	err := genesis.CheckMinBlockInterval(uint64(interval.Milliseconds()))
	v.require(err == nil, "settings.min_block_interval %s: %v", interval, err)
}
