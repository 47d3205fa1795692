package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/ordering/cutting"
)

// errNoFirstBlock is why an application with a genesis is not asked yet: the Cosmos SDK shows its state only after the first Commit.
var errNoFirstBlock = errors.New("the application has not executed block 1 yet, which the orderers make by themselves: if this lasts, start them")

// awaitsFirstBlock returns errNoFirstBlock, or nil.
func (n *Node) awaitsFirstBlock() error {
	if n.app == nil || n.cfg.Genesis.AppGenesis == "" {
		return nil
	}
	if s := n.app.Status(); s.Height == 0 && s.Problem == nil {
		return errNoFirstBlock
	}
	return nil
}

// submitMarkers brings about the blocks that the rules want without a client's transaction.
func (n *Node) submitMarkers(ctx context.Context) error {
	var idle cutting.Idle
	for ctx.Err() == nil {
		advanced := n.ledger.Advanced()
		state := n.ledger.State()
		var due <-chan time.Time
		if r := state.Rules(); r.HasIdleBlocks() && r.IsOrderer(n.cfg.Key.Public()) {
			submit, next := idle.Decide(time.Now(), n.idleChain(state))
			if height := state.Tip.Height + 1; submit && n.pool.OldestEligible(height).IsZero() && n.ledger.Tip() == state.Tip {
				fields := block.TxFields{Kind: block.KindMarker, Nonce: rand.Uint64(), Expiry: height + r.Limits.MaxLifetime/2}
				n.Submit(ctx, []*block.Tx{n.cfg.Key.SignTx(r.Network, fields)}) // Ready reports the cause of a refusal, and Decide repeats it
			}
			if !next.IsZero() {
				due = time.After(time.Until(next))
			}
		}
		select {
		case <-advanced:
		case <-due:
		case <-ctx.Done():
		}
	}
	return nil
}

func (v *view) idleChain(state *chain.State) cutting.IdleChain {
	r := state.Rules()
	leader := r.Orderers[0]
	if r.IdleInterval > 0 {
		if h, err := v.ledger.Header(state.Tip.Height); err == nil {
			leader = h.Producer
		}
	}
	return cutting.IdleChain{
		Height: state.Tip.Height, TipTime: time.Unix(0, state.Tip.TimeNano),
		Interval: r.IdleInterval, WantsFirst: r.HasAppGenesis, Leads: leader == v.key,
	}
}
