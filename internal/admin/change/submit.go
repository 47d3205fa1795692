package change

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/failover"
	"grapevine/internal/text/errkind"
)

// Check returns an error unless the change applies to the current rules of the node's network, and leaves it with enough running
// orderers. The error has the remedy.
func (c *File) Check(ctx context.Context, n Node, current Current) error {
	switch {
	case c.Network != current.Network:
		return errkind.Refusedf("the change is for the network with genesis %s, and the node at %s belongs to %s with genesis %s: ask a node of the right network with --api", c.Network.Short(), n.Addr(), current.ChainID, current.Network.Short())
	case c.Change.Rules > current.Number:
		return errkind.Refusedf("the change replaces rules with number %d, and the node at %s knows those up to number %d: it is behind, at height %d; try again later, or ask another node", c.Change.Rules, n.Addr(), current.Number, current.Height)
	case c.Change.Rules < current.Number:
		return c.errOutdated(ctx, n, current)
	}
	if _, err := current.Preview(&c.Change); err != nil {
		return errkind.Refusedf("%w%s", err, c.hint(current.Rules))
	}
	return errors.Join(c.checkSize(len(current.Administrators)), c.CheckOrderers(ctx, n, current))
}

// hint returns a remedy if the change is invalid because of a common mistake.
func (c *File) hint(r *chain.Rules) string {
	switch removed := c.Keys(chain.RemoveMember); {
	case len(removed) > 0 && !r.Permissioned:
		return "; every peer may connect to this network, so to keep one out use --exclude"
	case slices.ContainsFunc(removed, r.IsOrderer):
		return "; this peer is an orderer and not in the list of members, so use --remove-orderer alone"
	case has(c.Change.Steps, chain.RemoveWriter) && !r.WritersOnly:
		return "; every key may write to this network, so to keep one out list the others with --add-writer, and --set write_access=list"
	}
	return ""
}

// CheckOffline is Check for a machine without a connection, which has only the rules of the genesis in a file. If the change replaces
// later rules, the result has no rules.
func (c *File) CheckOffline(first Current, path string) (Current, error) {
	if c.Network != first.Network {
		return Current{}, errkind.Refusedf("the change is for the network with genesis %s, and %s is that of %s with genesis %s", c.Network.Short(), path, first.ChainID, first.Network.Short())
	}
	if c.Change.Rules != first.Number {
		return Current{ChainID: first.ChainID}, nil
	}
	if _, err := first.Preview(&c.Change); err != nil {
		return Current{}, errkind.Refusedf("%w", err)
	}
	return first, nil
}

// checkSize returns an error if the change is too large for a transaction with the signatures of all administrators.
func (c *File) checkSize(administrators int) error {
	const signatureSize = len(block.PublicKey{}) + len(block.Signature{})
	unsigned := chain.SignedChange{Change: c.Change}
	if size := block.TxOverhead + len(unsigned.Bytes()) + administrators*signatureSize; size > block.MaxConfigTxBytes {
		return errkind.Refusedf("the change has %d steps, and %d bytes with all signatures: a change can have %d bytes, so make several changes of it", len(c.Change.Steps), size, block.MaxConfigTxBytes)
	}
	return nil
}

// errOutdated returns the error for a change of earlier rules.
func (c *File) errOutdated(ctx context.Context, n Node, current Current) error {
	height, err := c.CommittedAt(ctx, n)
	switch {
	case err != nil:
		return err
	case height > 0:
		return errkind.Refusedf("the change has been committed in block %d already", height)
	}
	return errkind.Refusedf("the change is outdated: it replaces rules with number %d, and another change has been committed since, so that the current rules have number %d; peer chain show lists the changes. Propose it again: peer chain propose %s", c.Change.Rules, current.Number, c.flags())
}

// CommittedAt returns the height of the block that has committed the change, or 0 if none has. It only looks at the changes that the
// node lists first.
func (c *File) CommittedAt(ctx context.Context, n Node) (uint64, error) {
	got, err := n.Rules(ctx, 0, 0)
	if err != nil {
		return 0, err
	}
	changes := slices.DeleteFunc(got.Changes, func(listed *apipb.RulesChange) bool { // renewals leave the number of the rules as it is
		return len(listed.Steps) == 1 && listed.Steps[0].Action == chain.RenewOrderer.String()
	})
	at := int(got.Rules.GetNumber()) - 1 - int(c.Change.Rules) // the latest change is the first
	if at < 0 || at >= len(changes) {
		return 0, nil
	}
	height := changes[at].Height
	b, err := n.Block(ctx, &apipb.GetBlockRequest{Height: height, Txs: api.TxsFull})
	if err != nil {
		return 0, err
	}
	if len(b.Body.GetTransactions()) != 1 {
		return 0, errors.New("the node reports a change in a block without one")
	}
	committed, err := chain.DecodeSignedChange(b.Body.Transactions[0].Payload)
	if err != nil || !bytes.Equal(committed.Change.Bytes(), c.Change.Bytes()) {
		return 0, err
	}
	return height, nil
}

// Commit submits a change of the given rules, and waits until it is in a block. It returns the height of the block.
func (c *File) Commit(ctx context.Context, client *api.Client, r *chain.Rules) (uint64, error) {
	// The administrators' signatures are in the payload, so any key can sign the transaction.
	tx := c.ByAdministrators(r).Tx(sig.Generate(), c.Network)
	verdicts, err := client.Submit(ctx, tx)
	if err != nil {
		return 0, err
	}
	reason := verdicts[0].Reason
	if verdicts[0].Status != api.StatusRefused {
		t, err := failover.One(apicall.Of(client)).AwaitOne(ctx, failover.Signed{Tx: tx})
		if err != nil {
			return 0, fmt.Errorf("waiting for a block with the change: %w", err)
		}
		if t.Height > 0 {
			return t.Height, nil
		}
		reason = "another change was committed first: peer chain show lists it. Propose this one again: peer chain propose " + c.flags()
	}
	// Somebody else may have submitted the same change.
	height, err := c.CommittedAt(ctx, client)
	if height > 0 || err != nil {
		return height, err
	}
	return 0, errkind.Refusedf("%s", reason)
}
