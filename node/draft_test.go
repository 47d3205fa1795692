package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/genesis"
)

// An orderer that was written for release bc0ae02 drafts with block.Draft. In a network whose rules can change, its block is refused
// by an error that names the remedy, the node does not halt, and the remedy works.
func TestBlockOfAnEarlierOrdererDoesNotHalt(t *testing.T) {
	cfg := soloConfig(t)
	var err error
	cfg.Genesis, err = genesis.New(genesis.Genesis{
		ChainID: "test", Admission: cfg.Genesis.Admission, Ordering: cfg.Genesis.Ordering,
		Administrators: genesis.Administrators{Keys: []string{cfg.Genesis.Ordering.Orderer}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	proposers := make(manualOrderer)
	cfg.Orderer = proposers
	n, _ := startNode(t, cfg)
	propose, g := <-proposers, cfg.Genesis
	txs := []*block.Tx{cfg.Key.SignTx(g.ID(), block.TxFields{Expiry: 100})}
	for _, limits := range []block.Limits{{}, g.BlockLimits()} { // the first are those of a network before its upgrade
		h := block.Draft(g.ID(), limits, n.Tip(), time.Now().UnixNano(), cfg.Key.Public(), txs)
		if err := propose(t.Context(), block.New(cfg.Key.SignHeader(h), txs)); err == nil || !strings.Contains(err.Error(), "Node.Draft") {
			t.Errorf("the error for a header of version %d is %v", h.Version, err)
		}
	}
	h := n.Draft(time.Now(), cfg.Key.Public(), txs)
	if err := errors.Join(propose(t.Context(), block.New(cfg.Key.SignHeader(h), txs)), n.Ready()); err != nil || n.Tip().Height != 1 {
		t.Errorf("with Node.Draft the height is %d: %v", n.Tip().Height, err)
	}
}

// manualOrderer passes the function that proposes blocks to a test.
type manualOrderer chan func(context.Context, *block.Block) error

func (o manualOrderer) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	o <- propose
	<-ctx.Done()
	return nil
}
