package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/submit"
	"grapevine/testnet/report"
)

// changeResult is the output of the commands that propose, sign and submit a change.
type changeResult struct {
	ChainID   string       `json:"chain_id"`
	GenesisID string       `json:"genesis_id"`
	Rules     uint32       `json:"rules"` // number of the rules that the change replaces
	Steps     []changeStep `json:"steps"`
	Signers   []string     `json:"signers"`  // IDs of the administrators that have signed
	Required  int          `json:"required"` // how many administrators must sign; 0: unknown, since no node was asked
	File      string       `json:"file,omitempty"`
	Height    uint64       `json:"height,omitempty"` // of the block with the change; 0: not committed
	From      uint64       `json:"from,omitempty"`   // first height to which the new rules apply

	change  *changeFile
	rules   *chain.Rules      // the rules that the change replaces; nil: unknown
	ignored []block.PublicKey // keys that have signed, and are no administrators'
	note    string            // see networkRules
	next    string            // the next command
}

type changeStep struct {
	Action string `json:"action"`
	Value  string `json:"value"`
}

// newChangeResult returns the result for a change. If the rules are known, it removes signatures that do not count: somebody may
// have signed with a wrong key where no node could be asked.
func newChangeResult(c *changeFile, current networkRules) *changeResult {
	r := &changeResult{ChainID: current.chainID, GenesisID: c.network.String(), Rules: c.Change.Rules, change: c, rules: current.Rules, note: current.note}
	if current.Rules != nil {
		r.Required = current.AdministratorThreshold
		r.ignored = c.removeOtherSignatures(current.Administrators)
	}
	r.Signers = peerIDs(c.Signers())
	for _, s := range c.Change.Steps {
		r.Steps = append(r.Steps, changeStep{s.Action.String(), s.Operand()})
	}
	return r
}

func (r *changeResult) missing() int { return r.Required - len(r.Signers) }

// table prints what the change does, and who has to sign it.
func (r *changeResult) table(w io.Writer) {
	fmt.Fprintf(w, "network\t%s, with genesis %s\n", r.ChainID, r.change.network.Short())
	label := "change"
	for _, s := range r.change.Change.Steps {
		fmt.Fprintf(w, "%s\t%s\n", label, describeStep(s, r.rules))
		label = ""
	}
	for _, key := range r.ignored {
		fmt.Fprintf(w, "note\tthe signature of %s does not count, since this is no administrator\n", genesis.PeerID(key))
	}
	for _, note := range r.notes() {
		fmt.Fprintf(w, "note\t%s\n", note)
	}
	printKeys(w, "signed by", r.Signers)
	switch {
	case r.Height > 0:
		fmt.Fprintf(w, "committed\tin block %d; the new rules apply from height %d\n", r.Height, r.From)
	case r.Required == 0:
	case r.missing() > 0:
		var open []string
		for _, key := range r.rules.Administrators {
			if _, signed := r.change.Signatures[key]; !signed {
				open = append(open, genesis.PeerID(key))
			}
		}
		label := "must sign"
		if len(open) > r.missing() {
			label = fmt.Sprintf("%d of these must sign", r.missing())
		}
		printKeys(w, label, open)
	default:
		fmt.Fprintf(w, "must sign\tnobody else\n")
	}
	if r.File != "" {
		fmt.Fprintf(w, "file\t%s\n", r.File)
	}
	if r.next != "" {
		fmt.Fprintf(w, "next\t%s\n", r.next)
	}
}

// describeStep describes a step in words. Rules are the rules before the change, or nil if they are unknown.
func describeStep(s chain.Step, r *chain.Rules) string {
	name, isSetting := settingName(s.Action)
	switch {
	case !isSetting || s.Action == chain.SetHeaderVersion:
		return s.String()
	case r == nil:
		return fmt.Sprintf("set %s to %s", name, formatSetting(s.Action, s.Value))
	}
	return fmt.Sprintf("set %s to %s; it is %s now", name, formatSetting(s.Action, s.Value), formatSetting(s.Action, currentSetting(r, s.Action)))
}

// notes returns consequences of the change that its steps do not show.
func (r *changeResult) notes() (notes []string) {
	if r.rules == nil {
		return nil
	}
	next, err := r.rules.Preview(&r.change.Change)
	if err != nil {
		return nil
	}
	has := func(actions ...chain.Action) bool {
		return slices.ContainsFunc(r.change.Change.Steps, func(s chain.Step) bool { return slices.Contains(actions, s.Action) })
	}
	if !next.Permissioned && has(chain.AddMember, chain.RemoveMember) {
		notes = append(notes, "every peer may connect, so the list of members has no effect until admission is list")
	}
	if next.Permissioned && !r.rules.Permissioned {
		notes = append(notes, fmt.Sprintf("peers other than the orderer and %s lose their connections", report.Count(len(next.Members), "member")))
	}
	if has(chain.AddOrderer, chain.RemoveOrderer, chain.SetOrdererThreshold) {
		notes = append(notes, ordererNote(next))
	}
	if has(chain.AddAdministrator, chain.RemoveAdministrator, chain.SetAdministratorThreshold) {
		notes = append(notes, fmt.Sprintf("%d of %d administrators must sign later changes", next.AdministratorThreshold, len(next.Administrators)))
	}
	return notes
}

// ordererNote says how many orderers may be down.
func ordererNote(r *chain.Rules) string {
	down := "none may be down"
	if spare := len(r.Orderers) - r.Threshold; spare > 0 {
		down = fmt.Sprintf("%d may be down", spare)
	}
	return fmt.Sprintf("%d of %s must then sign a block, so that %s", r.Threshold, report.Count(len(r.Orderers), "orderer"), down)
}

// sign adds the signature of an administrator's key.
func (c *changeFile) sign(key sig.Key, path string, r *chain.Rules) error {
	if r != nil && !slices.Contains(r.Administrators, key.Public()) {
		return cli.Refused(fmt.Errorf("the key in %s is that of %s, which is no administrator of this network: want the key of %s", path, genesis.PeerID(key.Public()), strings.ReplaceAll(idTexts(r.Administrators), ", ", " or ")))
	}
	c.Sign(key, c.network)
	return nil
}

// removeOtherSignatures removes the signatures of keys that are no administrators', and returns these keys.
func (c *changeFile) removeOtherSignatures(administrators []block.PublicKey) (removed []block.PublicKey) {
	for _, key := range c.Signers() {
		if !slices.Contains(administrators, key) {
			delete(c.Signatures, key)
			removed = append(removed, key)
		}
	}
	return removed
}

// check returns an error unless the change applies to the current rules of the node's network. The error has the remedy.
func (c *changeFile) check(ctx context.Context, client *api.Client, current networkRules) error {
	addr := client.Addr()
	switch {
	case c.network != current.Network:
		return cli.Refused(fmt.Errorf("the change is for the network with genesis %s, and the node at %s belongs to %s with genesis %s: ask a node of the right network with --api", c.network.Short(), addr, current.chainID, current.Network.Short()))
	case c.Change.Rules > current.Number:
		return cli.Refused(fmt.Errorf("the change replaces rules with number %d, and the node at %s knows those up to number %d: it is behind, at height %d; try again later, or ask another node", c.Change.Rules, addr, current.Number, current.height))
	case c.Change.Rules < current.Number:
		return c.errOutdated(ctx, client, current)
	}
	if _, err := current.Preview(&c.Change); err != nil {
		return cli.Refused(err)
	}
	return c.checkOrderers(ctx, client, current)
}

// checkSize returns an error if the change is too large for a transaction with the signatures of all administrators.
func (c *changeFile) checkSize(administrators int) error {
	const signatureSize = len(block.PublicKey{}) + len(block.Signature{})
	if size := block.TxOverhead + len(c.Bytes()) + administrators*signatureSize; size > block.MaxConfigTxBytes {
		return cli.Refused(fmt.Errorf("the change has %d steps, and %d bytes with all signatures: a change can have %d bytes, so make several changes of it", len(c.Change.Steps), size, block.MaxConfigTxBytes))
	}
	return nil
}

// errOutdated returns the error for a change of earlier rules.
func (c *changeFile) errOutdated(ctx context.Context, client *api.Client, current networkRules) error {
	if height, err := findCommitted(ctx, client, &c.Change); height > 0 || err != nil {
		return errors.Join(err, cli.Refused(fmt.Errorf("the change has been committed in block %d already", height)))
	}
	return cli.Refused(fmt.Errorf("the change is outdated: it replaces rules with number %d, and another change has been committed since, so that the current rules have number %d; peer chain show lists the changes. Propose it again: peer chain propose %s", c.Change.Rules, current.Number, c.flags()))
}

// commit submits the change, and waits until it is in a block. It returns the height of the block.
func (c *changeFile) commit(ctx context.Context, client *api.Client) (uint64, error) {
	// The administrators' signatures are in the payload, so any key can sign the transaction.
	tx := c.Tx(sig.Generate(), c.network)
	verdicts, err := client.Submit(ctx, tx)
	if err != nil {
		return 0, err
	}
	reason := verdicts[0].Reason
	if verdicts[0].Status != api.StatusRefused {
		t, err := submit.Await(ctx, client, tx, 0)
		if err != nil {
			return 0, fmt.Errorf("waiting for a block with the change: %w", err)
		}
		if t.Height > 0 {
			return t.Height, nil
		}
		reason = "another change was committed first: peer chain show lists it. Propose this one again: peer chain propose " + c.flags()
	}
	// Somebody else may have submitted the same change.
	height, err := findCommitted(ctx, client, &c.Change)
	if height > 0 || err != nil {
		return height, err
	}
	return 0, cli.Refused(errors.New(reason))
}
