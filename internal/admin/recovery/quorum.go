package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/text/errkind"
)

// checkNeeded returns an error if the options contradict the network, or if the orderers can change the rules without a recovery.
func (c *coordinator) checkNeeded(answering map[block.PublicKey]*member) error {
	for _, key := range c.state.lost() {
		if !c.current.IsOrderer(key) {
			return errkind.Usagef("%s is no orderer", genesis.PeerID(key))
		}
	}
	for _, m := range c.all {
		switch {
		case slices.Contains(c.Destroyed, m.key):
			return errkind.Refusedf("--destroyed %s: this orderer answers at %s", m.status.PeerId, m.Addr())
		case len(c.Removed) > 0 && m.status.Halted == "" && (!c.current.BFT || len(c.Removed) >= c.current.Threshold):
			return errkind.Refusedf("the node at %s has not halted, and continues with the present orderers: replace them with peer chain propose --remove-orderer", m.Addr())
		}
	}
	isStalled := slices.ContainsFunc(slices.Collect(maps.Values(answering)), func(m *member) bool { return !m.status.Ready })
	if len(answering) < c.current.Threshold || c.current.BFT && len(c.Removed) > 0 && isStalled {
		return nil
	}
	remedy := "they are enough, so replace the others with peer chain propose; if one of them takes no part (peer status says so), stop it, and repeat this command"
	if c.current.BFT {
		remedy = "they are enough, so replace the others with peer chain propose; if they order no blocks, name the faulty orderer (peer status says which) with --remove-orderer"
	}
	if reason := c.informants[0].status.Halted; reason != "" {
		remedy = fmt.Sprintf("name the one whose key others may have with --remove-orderer, since the network has halted (%s)", reason)
	}
	return errkind.Refusedf("%d of %d orderers answer, and %d must sign a block: %s", len(answering), len(c.current.Orderers), c.current.Threshold, remedy)
}

// checkLost returns an error if an orderer that does not answer is running, or if such orderers could still seal blocks and are not
// declared destroyed.
func (c *coordinator) checkLost(ctx context.Context, answering map[block.PublicKey]*member) error {
	silent := slices.DeleteFunc(slices.Clone(c.current.Orderers), func(key block.PublicKey) bool {
		return answering[key] != nil || slices.Contains(c.state.removed, key)
	})
	if err := c.informants.awaitSilence(ctx, silent, c.current.BFT); err != nil {
		return err
	}
	undeclared := change.IDs(slices.DeleteFunc(silent, func(key block.PublicKey) bool { return slices.Contains(c.state.Destroyed, key) }))
	frozen, how := len(answering), "without the others"
	for key := range answering {
		if c.current.BFT && slices.Contains(c.Ignored, key) { // it may be faulty, and sign although it is frozen
			frozen, how = frozen-1, "with an orderer that is ignored"
		}
	}
	if !c.current.CanSeal(frozen) {
		return nil
	}
	if len(undeclared) == 0 {
		return c.checkDistrusted(answering)
	}
	remedy := "declare that with --destroyed"
	if c.isResumed {
		remedy = "begin again with another --file and --destroyed"
	}
	return errkind.Refusedf("none of the addresses in --api is that of these orderers, and they could continue ordering blocks %s: %s. If they run, add the addresses of their APIs. If they are only off or cut off, bring them back. If they can never return, %s %s: blocks that only they have are lost", how, strings.Join(undeclared, ", "), remedy, strings.Join(slices.Concat(change.IDs(c.state.Destroyed), undeclared), ","))
}

// checkDistrusted returns an error if the removed and the ignored orderers of BFT, less the destroyed ones, could seal blocks by themselves.
// That does not matter if all informants have halted: they accept no such block, and stolen keys cannot be stopped.
func (c *coordinator) checkDistrusted(answering map[block.PublicKey]*member) error {
	distrusted := slices.DeleteFunc(slices.Clone(c.current.Orderers), func(key block.PublicKey) bool {
		return answering[key] != nil && !slices.Contains(c.Ignored, key) || slices.Contains(c.state.Destroyed, key)
	})
	isRunning := slices.ContainsFunc(c.informants, func(m *member) bool { return m.status.Halted == "" })
	if !c.current.BFT || !isRunning || len(distrusted) < c.current.Threshold {
		return nil
	}
	return errkind.Refusedf("these orderers are removed or ignored, and could continue ordering blocks, since %d must sign one: %s. Name fewer of them, or stop one for good and declare that with --destroyed, in another --file if one exists", c.current.Threshold, strings.Join(change.IDs(distrusted), ", "))
}
