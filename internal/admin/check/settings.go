package check

import (
	"fmt"
	"time"

	"grapevine/dissemination/fresh"
)

// checkSettings names valid settings that hinder an ordinary network, as a wrong unit or a copy of an experiment's
// settings causes them. The bounds are guesses, far from the defaults.
func checkSettings(p Peer, s state) (lines Lines) {
	doubt := func(isDoubtful bool, key string, value any, effect string) {
		if isDoubtful {
			lines.add(Warn, "settings", fmt.Sprintf("%s = %v", key, value), effect, "unless that is intended, correct or remove the setting")
		}
	}
	isBelow := func(value, bound int) bool { return value != 0 && value < bound } // zero stands for the default

	const refuses = "the pool is soon full, and refuses transactions"
	doubt(isBelow(p.PoolMaxTxs, 1000), "pool_max_txs", p.PoolMaxTxs, refuses)
	doubt(isBelow(p.PoolMaxBytes, 1<<20), "pool_max_bytes", p.PoolMaxBytes, refuses)
	doubt(isBelow(p.PoolMaxPerSender, 10), "pool_max_per_sender", p.PoolMaxPerSender, refuses)

	spreading := p.Protocol.Fresh
	doubt(p.Protocol.NoCatchup, "catchup", false, "a peer that is far behind stays behind")
	doubt(spreading.Mode == fresh.PushOnly, "mode", spreading.Mode, "blocks that a push has missed are not pulled")
	doubt(spreading.PullEvery > 30*time.Second, "pull_every", spreading.PullEvery, "a missed block may be that late")

	if s.rules.IsOrderer(p.Key.Public()) {
		const throttles = "such small blocks limit the network's throughput"
		doubt(isBelow(p.Cutter.MaxTxs, 10), "block_max_txs", p.Cutter.MaxTxs, throttles)
		doubt(isBelow(p.Cutter.PreferredBytes, 16<<10), "block_preferred_bytes", p.Cutter.PreferredBytes, throttles)
		doubt(p.Cutter.Timeout > maxWait, "block_timeout", p.Cutter.Timeout, "a transaction waits that long for its block")
		doubt(p.RoundTimeout > 30*time.Second, "round_timeout", p.RoundTimeout, "a failed leader stops the chain for that long")
		doubt(p.Alone && len(p.Bootstrap) > 0, "alone", true, "the network has other peers, and a start from an old copy would fork it")
	}
	return lines
}
