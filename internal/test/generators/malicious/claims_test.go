package malicious

import (
	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/genesis"
)

// What the member claims besides a flood. No signature covers any of it.
const (
	missingPredecessor = "a missing predecessor" // of each of its transactions
	forgedPredecessors = "forged predecessors"   // it also passes on those of others, with a predecessor that does not exist
	anEdge             = "to be an edge"
	busyHub            = "to be a busy hub among many"
	behindByTurns      = "to be behind, and live again"
)

var claims = []string{missingPredecessor, forgedPredecessors, anEdge, busyHub, behindByTurns}

// makeClaim is called before each batch of a flood.
func (a *attack) makeClaim(batch []*block.Tx) {
	all := peersFrom(1, len(a.w.ids))
	switch a.Claim {
	case missingPredecessor:
		falsifyPredecessors(batch)
	case anEdge:
		a.emit(&message.Relaying{Unreached: len(all)}, all...)
	case busyHub:
		a.emit(&message.Relaying{Busy: true, Hubs: 1000}, all...)
	case behindByTurns:
		isBehind := a.rng.IntN(2) == 0
		a.emit(&message.Relaying{Paused: isBehind, Behind: isBehind}, all...)
	}
}

func falsifyPredecessors(batch []*block.Tx) {
	for i, t := range batch {
		batch[i] = t.WithPredecessor(block.ID{1})
	}
}

// forgePredecessors sends the transactions that the member receives to its targets, often before their origin's copies.
func (a *attack) forgePredecessors(_ int, f frame, _ string) {
	decoded, _ := message.Decoder{Limits: genesis.MaxLimits()}.Decode(f.lane, f.data)
	if m, ok := decoded.(*message.Txs); ok && m.Pushed {
		falsifyPredecessors(m.Txs)
		a.emit(m, a.Peers...)
	}
}
