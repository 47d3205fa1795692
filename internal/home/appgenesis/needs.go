package appgenesis

import (
	"cmp"
	"fmt"
	"time"

	"grapevine/chain"
	"grapevine/genesis"
)

// sdkMaxTxBytes is the default of CometBFT's pool, for which chains have sized their contracts.
const sdkMaxTxBytes = 1 << 20

// Needs are what an ABCI application needs of its network's rules. The zero value is for an unknown application.
type Needs struct {
	isSDK        bool
	maxGas       uint64        // 0: no limit
	mintInterval time.Duration // see sdkState.mintInterval
}

// Needs returns what the file shows of its application's needs. The file may be nil.
func (f *File) Needs() Needs {
	if f == nil {
		return Needs{}
	}
	s := f.sdkState()
	if s == nil {
		return Needs{}
	}
	return Needs{isSDK: true, maxGas: s.maxGas(f.Params), mintInterval: s.mintInterval()}
}

// define sets the rules of a new network that its founder has left open. It leaves the least interval of blocks to the
// founder, since that delays every transaction.
func (n Needs) define(g *genesis.Genesis) {
	if !n.isSDK {
		g.Skipping = cmp.Or(g.Skipping, genesis.SkipByPrefix)
		return
	}

	g.Skipping = cmp.Or(g.Skipping, genesis.SkipNothing)
	g.MaxBlockGas = n.maxGas
	g.Limits.MaxTxBytes = cmp.Or(g.Limits.MaxTxBytes, min(sdkMaxTxBytes, g.BlockLimits().MaxBodyBytes))
}

// Need is the value that a rule should have.
type Need struct {
	Rule, Value string
	Risk        string // what happens without it
}

// Command returns the command with which administrators set the rule.
func (n Need) Command() string { return fmt.Sprintf("peer chain propose --set %s=%s", n.Rule, n.Value) }

// Unmet returns the needs that a network's rules do not meet. It accepts any limit of gas and any interval, since the
// chain's governance may have changed the values of the file.
func (n Needs) Unmet(r *chain.Rules) (unmet []Need) {
	switch {
	case r.SkipNothing:
	case n.isSDK:
		risk := "a local setting of the Cosmos SDK, such as mempool.max-txs, can make a replica diverge"
		unmet = append(unmet, Need{"skipping", genesis.SkipNothing, risk})
	case !r.SkipByPrefix:
		risk := "the network skips by halves, so one payload that ProcessProposal rejects can void its whole block"
		unmet = append(unmet, Need{"skipping", genesis.SkipByPrefix, risk})
	}

	if n.maxGas > 0 && r.MaxBlockGas == 0 {
		risk := "valid transactions fail if their block exceeds the chain's limit of gas"
		unmet = append(unmet, Need{"max_block_gas", fmt.Sprint(n.maxGas), risk})
	}

	if n.mintInterval > 0 && r.MinBlockInterval == 0 {
		risk := fmt.Sprintf("the chain mints for each block and expects one in %v, so a client that causes more raises its inflation", n.mintInterval)
		interval := n.mintInterval
		if genesis.CheckMinBlockInterval(uint64(interval.Milliseconds())) != nil {
			interval = 5 * time.Second // the SDK's default
			risk += " (no rule allows so long an interval, so also set blocks_per_year to 6311520)"
		}
		unmet = append(unmet, Need{"min_block_interval", interval.String(), risk})
	}
	return unmet
}
