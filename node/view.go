package node

import (
	"log/slog"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ledger"
	"grapevine/p2p"
)

// view is what a node shares with the parts that supervise it. It does not change after New.
type view struct {
	key           block.PublicKey
	customOrderer bool      // Config.Orderer is set
	started       time.Time // when New was called
	log           *slog.Logger
	ledger        *ledger.Ledger
	host          *p2p.Host
}

// rules returns the rules for the next block.
func (v *view) rules() *chain.Rules { return v.ledger.State().Rules() }

// isOrderer reports whether this node is an orderer now.
func (v *view) isOrderer() bool { return v.customOrderer || v.rules().IsOrderer(v.key) }
