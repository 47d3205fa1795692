package life

import (
	"math/rand/v2"
	"slices"

	"grapevine/chain"
)

const blockRulesAction = "set min_block_interval and max_block_gas"

var blockRulesActions = []action{{blockRulesAction, 0, changing(setBlockRules)}}

// addBlockRules changes these rules twice.
func addBlockRules(rng *rand.Rand, steps []step) []step {
	for range 2 {
		added := choose(rng, steps...)
		added.Action = blockRulesAction
		steps = slices.Insert(steps, rng.IntN(len(steps)), added)
	}
	return steps
}

// setBlockRules chooses short intervals, since other actions wait for many blocks. The payloads of a life have no gas, so
// that its limit only lengthens the watch.
func setBlockRules(_ *network, _ *chain.Rules, s step) []chain.Step {
	return []chain.Step{
		{Action: chain.SetMinBlockInterval, Value: variant[uint64](s.Arg, 400, 100, 0)},
		{Action: chain.SetMaxBlockGas, Value: variant[uint64](s.Arg/3, 0, 1<<40)},
	}
}
