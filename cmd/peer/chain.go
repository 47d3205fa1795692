package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
)

func chainCommand() *cobra.Command {
	cmd := cli.Group("chain", "Show and change the rules of the network",
		`  peer chain show
  peer chain propose --admit 12D3KooW… --key alice-administrator.key --submit`,
		chainShowCommand(), chainProposeCommand(), chainSignCommand(), chainSubmitCommand(), chainUpgradeCommand(), chainRecoverCommand())
	cmd.Long = `Show and change the rules of a running network: who may connect, who orders blocks, who may
change the rules, and the limits of transactions and blocks. A change is signed by
administrators, whose keys are no part of any peer's home. It is committed in a block, and
the new rules apply to the next block, at all peers, without a restart.`
	return cmd
}

// networkRules are the rules for a network's next block, as a node reports them.
type networkRules struct {
	*chain.Rules
	chainID string
	height  uint64   // of the chain
	away    []string // peer IDs of the orderers that the node does not hear, or that are behind
	note    string   // the reason if the network orders no transactions at present
}

// fetchRules asks a node for the current rules of its network.
func fetchRules(ctx context.Context, client *api.Client) (networkRules, error) {
	s, err := client.Status(ctx)
	if err != nil {
		return networkRules{}, err
	}
	got, err := client.Rules(ctx, 0, 0)
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return networkRules{}, cli.Refused(fmt.Errorf("the node at %s has the software %s, which does not know rules that change: upgrade it, or ask another node", client.Addr(), s.Software))
	}
	if err != nil {
		return networkRules{}, err
	}
	r, err := parseRules(s.GenesisId, got.Rules)
	current := networkRules{Rules: r, chainID: s.ChainId, height: s.Height, note: s.Note}
	for _, o := range s.Orderers {
		if !o.Reachable || o.Behind > 0 {
			current.away = append(current.away, o.PeerId)
		}
	}
	return current, err
}

// parseRules returns rules as a node reports them.
func parseRules(genesisID string, r *apipb.Rules) (*chain.Rules, error) {
	network, err := block.ParseID(genesisID)
	if err != nil {
		return nil, fmt.Errorf("the node's genesis: %w", err)
	}
	rules := &chain.Rules{
		Network: network, Number: r.GetNumber(),
		Threshold: int(r.GetOrdererThreshold()), AdministratorThreshold: int(r.GetAdministratorThreshold()),
		Permissioned: r.GetAdmission() == "list",
		Limits:       parseLimits(r.GetLimits()),
	}
	if r.GetAmendable() {
		rules.Limits.HeaderVersion = block.HeaderVersion3
	}
	for _, list := range []struct {
		name string
		to   *[]block.PublicKey
		ids  []string
	}{
		{"orderers", &rules.Orderers, r.GetOrderers()}, {"administrators", &rules.Administrators, r.GetAdministrators()},
		{"members", &rules.Members, r.GetMembers()}, {"excluded", &rules.Excluded, r.GetExcluded()},
	} {
		for _, id := range list.ids {
			key, err := genesis.ParsePeerID(id)
			if err != nil {
				return nil, fmt.Errorf("the node's %s: %w", list.name, err)
			}
			*list.to = append(*list.to, key)
		}
		slices.SortFunc(*list.to, func(a, b block.PublicKey) int { return bytes.Compare(a[:], b[:]) })
	}
	return rules, nil
}

func parseLimits(l *apipb.Limits) block.Limits {
	return block.Limits{
		MaxTxBytes:   int(l.GetMaxTxBytes()),
		MaxBodyBytes: int(l.GetMaxBodyBytes()),
		MaxBlockTxs:  int(l.GetMaxBlockTxs()),
		MaxLifetime:  l.GetMaxLifetime(),
		Coding:       uint8(l.GetCoding()),
	}
}

func chainShowCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show [HEIGHT]",
		Short: "Show the rules of the network, and who has changed them when",
		Long: `Show the rules for the next block, or for the block at HEIGHT, and the changes that led to
them: the block of each change, the administrators that have signed it, and what it has
changed.`,
		Example: `  peer chain show
  peer chain show 1200
  peer chain show -o json | jq -r '.rules.members[]'`,
		Args: cobra.MaximumNArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		height := uint64(0)
		if len(args) > 0 {
			var err error
			if height, err = strconv.ParseUint(args[0], 10, 64); err != nil || height == 0 {
				return cli.Usagef("%q: want a height, from 1", args[0])
			}
		}
		client, err := at.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		got, err := client.Rules(cmd.Context(), height, 0)
		if err != nil {
			return err
		}
		return printMessage(out, cmd, got, func(w io.Writer) { rulesTable(w, got) })
	}
	return cmd
}

// rulesTable prints rules and the changes that led to them.
func rulesTable(w io.Writer, got *apipb.GetRulesResponse) {
	r := got.Rules
	from := fmt.Sprintf("number %d, from height %d", r.Number, r.From)
	if !r.Amendable {
		from = "those of the genesis, which can change after peer chain upgrade"
	}
	fmt.Fprintf(w, "rules\t%s\n", from)
	printKeys(w, "orderer", r.Orderers)
	if len(r.Orderers) > 1 {
		fmt.Fprintf(w, "orderer_threshold\t%d\n", r.OrdererThreshold)
	}
	if r.Amendable {
		printKeys(w, "administrator", r.Administrators)
		fmt.Fprintf(w, "administrator_threshold\t%d\n", r.AdministratorThreshold)
	}
	admission := "open: every peer may connect"
	if r.Admission == "list" {
		admission = "list: only the orderer and the members may connect"
	}
	fmt.Fprintf(w, "admission\t%s\n", admission)
	printKeys(w, "member", r.Members)
	printKeys(w, "excluded", r.Excluded)
	l := r.Limits
	fmt.Fprintf(w, "max_tx_bytes\t%s\nmax_body_bytes\t%s\nmax_block_txs\t%d\nmax_lifetime\t%d\n",
		formatSetting(chain.SetMaxTxBytes, l.MaxTxBytes), formatSetting(chain.SetMaxBodyBytes, l.MaxBodyBytes), l.MaxBlockTxs, l.MaxLifetime)
	for _, c := range got.Changes {
		fmt.Fprintf(w, "\nblock %d\t%s\n", c.Height, shortTime(c.Time, toSecond))
		printKeys(w, "signed by", c.Signers)
		for _, s := range c.Steps {
			fmt.Fprintf(w, "\t%s %s\n", s.Action, s.Value)
		}
	}
	if got.More {
		fmt.Fprintf(w, "\nearlier\tpeer chain show %d\n", got.Changes[len(got.Changes)-1].Height)
	}
}

// printKeys prints IDs below each other, with a label before the first one.
func printKeys(w io.Writer, label string, ids []string) {
	for _, id := range ids {
		fmt.Fprintf(w, "%s\t%s\n", label, id)
		label = ""
	}
}

// findCommitted returns the height of the block that has committed a change, or 0 if none has. It only looks at the changes that
// the node lists first.
func findCommitted(ctx context.Context, client *api.Client, c *chain.Change) (uint64, error) {
	got, err := client.Rules(ctx, 0, 0)
	if err != nil {
		return 0, err
	}
	at := int(got.Rules.GetNumber()) - 1 - int(c.Rules) // the latest change is the first
	if at < 0 || at >= len(got.Changes) {
		return 0, nil
	}
	height := got.Changes[at].Height
	b, err := client.Block(ctx, &apipb.GetBlockRequest{Height: height, Txs: api.TxsFull})
	if err != nil {
		return 0, err
	}
	if len(b.Body.GetTransactions()) != 1 {
		return 0, errors.New("the node reports a change in a block without one")
	}
	committed, err := chain.DecodeSignedChange(b.Body.Transactions[0].Payload)
	if err != nil || !bytes.Equal(committed.Change.Bytes(), c.Bytes()) {
		return 0, err
	}
	return height, nil
}

// idTexts returns the IDs of keys, separated by commas.
func idTexts(keys []block.PublicKey) string { return strings.Join(peerIDs(keys), ", ") }

func peerIDs(keys []block.PublicKey) []string {
	ids := make([]string, len(keys))
	for i, k := range keys {
		ids[i] = genesis.PeerID(k)
	}
	return ids
}
