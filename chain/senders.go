package chain

import (
	"fmt"

	"grapevine/block"
	"grapevine/genesis"
)

// MayWrite reports whether blocks may include payload transactions of a sender.
func (r *Rules) MayWrite(sender block.PublicKey) bool { return !r.WritersOnly || r.Writers.Has(sender) }

// CheckSender returns an error if these rules do not allow the sender of a transaction to send one of its kind. A payload needs a writer,
// or the error matches block.ErrNotWriter. A marker needs an orderer, and BFT or idle blocks. Anybody may send a change, which the
// administrators sign.
func (r *Rules) CheckSender(t *block.Tx) error {
	switch {
	case t.Kind == block.KindPayload && !r.MayWrite(t.Sender):
		return fmt.Errorf("transaction %s: %w: the rules with number %d do not list %s; administrators can add it with peer chain propose --add-writer",
			t.ID().Short(), block.ErrNotWriter, r.Number, genesis.PeerID(t.Sender))
	case t.Kind == block.KindMarker && !((r.BFT || r.HasIdleBlocks()) && r.IsOrderer(t.Sender)):
		return fmt.Errorf("transaction %s: %w: it is a marker, and its sender is not an orderer of BFT, or of a network with idle blocks", t.ID().Short(), block.ErrMalformed)
	}
	return nil
}
