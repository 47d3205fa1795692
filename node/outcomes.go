package node

import (
	"context"
	"strconv"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/outcomes"
)

// openOutcomes lets a node sign, collect and judge the outcomes of blocks. Collecting needs no application.
func openOutcomes(n *Node) error {
	replica := outcomes.Replica{Ledger: n.ledger, App: n.app}
	if n.app != nil {
		replica.Results = n.comparison.results
	}

	signer := outcomes.NewSigner(replica, n.cfg.Key, func() bool { return n.comparison.divergedAt() > 0 })
	n.exchange.Signer = signer
	collector := outcomes.NewCollector(func(ctx context.Context, orderer block.PublicKey, height uint64) (certificate.Outcome, block.Signature, error) {
		if orderer == n.key {
			return signer.Sign(ctx, height)
		}
		return n.exchange.Outcome(ctx, orderer, height)
	})
	if n.app == nil {
		n.prover = outcomes.NewProver(replica, collector, nil)
		return nil
	}

	judge, err := outcomes.NewJudge(outcomes.JudgeConfig{
		Replica: replica, Self: n.key, Collector: collector, Dir: n.comparison.dir, Claims: n.comparison.verdict, Logger: n.log,
	})
	if err != nil {
		return err
	}
	n.prover = outcomes.NewProver(replica, collector, judge)
	n.comparison.judge = judge
	return n.comparison.restoreVerdict()
}

// historyTag is the key of the tag with the height from which a peer has all results.
const historyTag = ReservedTagPrefix + "history"

// publishHistory tells administrators which results this peer could sign as an orderer.
func (c *stateComparison) publishHistory() error {
	first, _ := c.history.First(c.results) // whoever asks for results gets the error
	if first == 0 {
		return nil
	}
	return c.host.SetReservedTag(historyTag, strconv.FormatUint(first, 10))
}
