package node

import (
	"context"

	"grapevine/internal/app/exchange"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/p2p/request"
	"grapevine/ledger"
	"grapevine/proof"
)

// openExchange lets a node ask for signed outcomes and snapshots. Later steps give it the means to answer such requests.
func openExchange(n *Node) error {
	n.exchange = exchange.New(request.NetworkOf(n.host), n.cfg.Genesis.ID(), n.log)
	return nil
}

func runExchange(ctx context.Context, n *Node) error {
	if attach := intercept.From(ctx).Prover; attach != nil {
		attach(func(ctx context.Context, height uint64, index int) (*proof.Result, error) {
			return n.prover.ProveResult(ctx, ledger.Place{Height: height, Index: index})
		})
	}
	return n.exchange.Run(ctx)
}
