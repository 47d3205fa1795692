package recovery

import (
	"context"
	"slices"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/text/errkind"
)

// committed returns the state in Options.File if its blocks are in the chain, and otherwise nil. If some members have them and others
// wait for them, only the latter remain informants: the former may lie, and the blocks are submitted again. If it returns a
// state, only those that have the blocks remain informants.
func (c *coordinator) committed(ctx context.Context) *State {
	r, err := readState(c.File)
	if err != nil || !r.HasBlocks() { // open reports the error
		return nil
	}
	lacking := c.informants.without(func(m *member) bool {
		id, err := m.blockID(ctx, r.last().Height)
		return err == nil && id == r.last().ID()
	})
	switch {
	case len(lacking) == len(c.informants):
		return nil
	case slices.ContainsFunc(lacking, func(m *member) bool { return r.follows(m.tip) }):
		c.informants = lacking
		return nil
	}
	c.informants = c.informants.without(func(m *member) bool { return slices.Contains(lacking, m) })
	return r
}

// checkNothingToDo returns an error unless a committed recovery has done what the caller asks for. Its file may be left from an earlier
// loss of orderers.
func (c *coordinator) checkNothingToDo(ctx context.Context, r *State) error {
	const remedy = "nothing was changed; to begin a new recovery, name another --file"
	if err := c.checkReplaced(r); err != nil {
		return err
	}
	if c.contradicts(r) {
		return errkind.Refusedf("%s has another change, which was committed in block %d: %s", c.File, r.last().Height, remedy)
	}
	if !slices.ContainsFunc(c.informants, func(m *member) bool { return m.status.Halted == "" }) {
		return errkind.Refusedf("the recovery in %s was committed in block %d, but now the network has halted (%s): %s", c.File, r.last().Height, c.informants[0].status.Halted, remedy)
	}
	current, err := change.Fetch(ctx, c.informants[0])
	if err != nil {
		return err
	}
	if c.namesOtherProtocol(current.BFT) {
		return errkind.Refusedf("the recovery in %s was committed in block %d, and the orderers use another protocol than --ordering %s: %s", c.File, r.last().Height, c.Ordering.Protocol, remedy)
	}
	running := slices.DeleteFunc(slices.Clone(current.Orderers), func(key block.PublicKey) bool { return !c.isRunning(key) })
	if len(running) < current.Threshold {
		return errkind.Refusedf("the recovery in %s was committed in block %d, but now %d of %d orderers run, and %d must sign a block: %s", c.File, r.last().Height, len(running), len(current.Orderers), current.Threshold, remedy)
	}
	return nil
}

// isRunning reports whether an orderer answers, or an informant hears from it.
func (c *coordinator) isRunning(key block.PublicKey) bool {
	isHeard := func(o *apipb.Orderer) bool { return o.Reachable && o.PeerId == genesis.PeerID(key) }
	return slices.ContainsFunc(c.all, func(m *member) bool { return m.key == key }) ||
		slices.ContainsFunc(c.informants, func(m *member) bool { return slices.ContainsFunc(m.status.Orderers, isHeard) })
}

// checkReplaced returns an error if the committed blocks of a recovery end with a change by the lost orderers, and not with its own.
func (c *coordinator) checkReplaced(r *State) error {
	if r.isClosing(r.last()) {
		return nil
	}
	return errkind.Refusedf("the blocks in %s are committed, and end with block %d, by which the lost orderers had changed the rules. So these orderers have not been replaced: begin a recovery for the new rules, with another --file", c.File, r.last().Height)
}
