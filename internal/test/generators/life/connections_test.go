package life

import (
	"slices"

	"grapevine/chain"
)

// testConnections lets the next orderers test their connections, as the guard of a change does. The change does not
// wait for the result, so inquiries and visits overlap it and the later steps, and must disturb neither.
func (w *network) testConnections(r, next *chain.Rules) {
	if slices.Equal(r.Orderers, next.Orderers) {
		return
	}
	go w.anchor().node().TestConnections(w.t.Context(), next.Orderers) // it ends with the node
}
