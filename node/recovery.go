package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/ledger"
	"grapevine/ordering"
)

// FreezeOrderer makes this node's orderer sign nothing more in its set of orderers, at the request of the administrators. They call it
// before they replace orderers that are lost. It returns the orderer's signed answer, and the blocks in its log that are not sealed.
func (n *Node) FreezeOrderer(ctx context.Context, request *chain.FreezeRequest) (*chain.Frozen, []*block.Block, error) {
	frozen, blocks, _, err := n.FreezeWithCertificate(ctx, request)
	return frozen, blocks, err
}

// FreezeWithCertificate is like FreezeOrderer, and also returns ordering.FrozenOrderer.Certificate.
func (n *Node) FreezeWithCertificate(ctx context.Context, request *chain.FreezeRequest) (*chain.Frozen, []*block.Block, []byte, error) {
	c, canFreeze := n.consensus.(interface {
		Freeze(context.Context, *chain.FreezeRequest) (*ordering.FrozenOrderer, error)
	})
	switch {
	case n.consensus == nil || !n.isOrderer():
		return nil, nil, nil, errors.New("this peer is no orderer")
	case len(n.rules().Orderers) == 1:
		return nil, nil, nil, errors.New("this peer is the only orderer, and it is not lost: change the rules with peer chain propose")
	case !canFreeze:
		return nil, nil, nil, errors.New("this orderer runs a consensus that cannot be frozen")
	case !n.running.Load():
		return nil, nil, nil, errors.New("the node is not running")
	}
	frozen, err := c.Freeze(ctx, request)
	if err != nil {
		return nil, nil, nil, err
	}
	return frozen.Frozen, frozen.Blocks, frozen.Certificate, nil
}

// DraftRecovery returns the header of the closing block by which an administrator replaces lost orderers. The block follows blocks that
// are not sealed, and these follow the tip. The caller signs the header, and has all of these blocks sealed.
func (n *Node) DraftRecovery(now time.Time, unsealed []*block.Block, change *block.Tx, administrator block.PublicKey) (block.Header, error) {
	state := n.ledger.State()
	for _, b := range unsealed {
		checked, err := state.Rules().Check(b, chain.Verified{})
		if err == nil {
			state, err = state.Apply(checked, n.committedAt)
		}
		if err != nil {
			return block.Header{}, err
		}
	}
	err := errors.Join(state.CheckConfig(change, now), errors.Join(state.Rules().VerifyTxs([]*block.Tx{change})...))
	return state.Draft(now.UnixNano(), administrator, []*block.Tx{change}), err
}

// committedAt returns the height at which a transaction is committed, or 0.
func (v *view) committedAt(id block.ID) (uint64, error) {
	place, err := v.ledger.FindTx(id)
	if errors.Is(err, ledger.ErrNotFound) {
		return 0, nil
	}
	return place.Height, err
}

// Recover appends blocks that the administrators have sealed, because too few orderers are left. Other peers fetch them from this one.
func (n *Node) Recover(ctx context.Context, blocks []chain.Sealed) error {
	if !n.running.Load() {
		return errors.New("the node is not running")
	}
	return n.driver.Recover(ctx, blocks)
}

// openBranch opens the ledger. If it has another block than Config.Trust, openBranch renames it, and opens an empty one.
func (n *Node) openBranch(cfg ledger.Config) (*ledger.Ledger, error) {
	l, err := ledgerhook.Open(cfg)
	trust := n.cfg.Trust
	if err != nil || trust.Height == 0 || trust.Height > l.Tip().Height {
		return l, err
	}
	h, err := l.Header(trust.Height)
	if err == nil && h.Header.ID() == trust.ID {
		return l, nil
	}
	if errors.Is(err, ledger.ErrNotFound) {
		n.cfg.Logger.Warn("the trusted block is older than the ledger's first block, and cannot be checked", "trusted_height", trust.Height, "oldest", l.Base())
		return l, nil
	}
	if err := errors.Join(err, l.Close()); err != nil {
		return nil, err
	}
	if cfg.Dir == "" {
		return nil, errors.New("node: the ledger is not in a directory, and has another block than Config.Trust")
	}
	kept := cfg.Dir + "-" + h.Header.ID().Short()
	if err := durable.Rename(cfg.Dir, kept); err != nil {
		return nil, fmt.Errorf("leaving a branch of the chain: %w", err)
	}
	n.cfg.Logger.Info("the ledger has another branch of the chain than the operator trusts, and was renamed", "to", kept, "trusted_height", trust.Height, "trusted_id", trust.ID)
	return ledgerhook.Open(cfg)
}
