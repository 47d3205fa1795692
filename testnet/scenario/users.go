package scenario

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
	v.duration(c.AllP99, "checks.all_p99", maxTime)
	v.duration(c.OwnP99, "checks.own_p99", maxTime)
	v.require(c.TxDrift >= 0 && c.TxDrift <= MaxPeers, "checks.tx_drift %v: want 0 (no bound) to %d", c.TxDrift, MaxPeers)
	v.require(c.Copies >= 0 && c.Copies <= MaxPeers, "checks.copies %v: want 0 (no bound) to %d", c.Copies, MaxPeers)
	if l.TxRate > 0 {
		v.require(!l.Warm.any(), "load.warm %v with a tx_rate: gossip brings users' transactions to the pools: leave one of them out", l.Warm)
		v.require(l.Young == 0, "load.young %v with a tx_rate: users submit at any time: leave one of them out", l.Young)
		v.require(l.Blocks > 0, "load.tx_rate %v with no blocks: nothing would be submitted: want blocks", l.TxRate)
		return
	}
	const remedy = "without load.tx_rate: there are no users' transactions: set a rate, or leave the key out"
	v.require(l.TxPeers == nil, "load.tx_peers %v %s", l.TxPeers, remedy)
	v.require(s.Settings.BlockTimeout == 0, "settings.block_timeout %s %s", s.Settings.BlockTimeout, remedy)
	v.require(!s.Settings.GossipTxs, "settings.gossip_txs %s", remedy)
	v.require(c.AllP99 == 0, "checks.all_p99 %s %s", c.AllP99, remedy)
	v.require(c.OwnP99 == 0, "checks.own_p99 %s %s", c.OwnP99, remedy)
	v.require(c.TxDrift == 0, "checks.tx_drift %v %s", c.TxDrift, remedy)
	v.require(!c.InOrder, "checks.in_order %s", remedy)
	v.require(c.Copies == 0, "checks.copies %v %s", c.Copies, remedy)
}
