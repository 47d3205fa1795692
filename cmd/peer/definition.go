package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
)

// networkDefinition defines the network of a home: an existing network by its genesis file, or a new one by its parameters.
type networkDefinition struct {
	path string // the genesis file of an existing network; empty: a new network

	// The parameters of a new network.
	chainID      string
	admit        []string // peer IDs
	admitFiles   []string // paths of files with more peer IDs
	permissioned bool     // only orderers and admitted peers may connect, even if none is admitted
	writers      []string // IDs of keys
	writerFiles  []string // paths of files with more of them
	limits       genesis.Limits
	hasChainID   bool // --chain-id is given
	app          appDefinition

	orderers         []string // peer IDs of the other orderers; empty: the new peer is the only one
	protocol         string   // change.BFT or change.Raft; empty: BFT, unless the threshold needs Raft
	ordererThreshold int      // how many orderers must sign a block; 0: the default

	administrators []string // IDs, or paths of key files and of files with IDs; empty: the command creates a key
	threshold      int      // how many administrators must sign a change; 0: the least possible number
	fixedRules     bool     // there are no administrators

	administratorIDs  []string     // see findAdministrators
	administratorKeys []change.Key // those of their keys that are at hand
}

func (d *networkDefinition) addFlags(flags *pflag.FlagSet) {
	d.chainID = "grapevine"
	flags.Var(cli.Path(&d.path), "genesis", "genesis file of the network to join; none: define a new network")
	flags.Var(cli.Text(&d.chainID), "chain-id", "name of the new network")
	flags.Var(publicKeys(&d.admit), "admit", "peer IDs that may join the new network, besides its orderer; none: all peers may join")
	flags.Var(cli.Files(&d.admitFiles), "admit-file", "file with more peer IDs for --admit, one per line; may be repeated")
	flags.BoolVar(&d.permissioned, "permissioned", false, "new network: only the orderers and the peers of --admit may connect, until administrators admit others")
	flags.Var(publicKeys(&d.writers), "writer", "new network: IDs of the only keys that may send transactions; none: every key may")
	flags.Var(cli.Files(&d.writerFiles), "writer-file", "new network: file with more IDs for --writer, one per line; may be repeated")
	addLimits(flags, &d.limits)
	d.app.addFlags(flags)
	flags.Var(publicKeys(&d.orderers), "orderer", "new network: peer IDs of its other orderers; none: this peer is the only orderer")
	orderingFlag(flags, &d.protocol)
	flags.Var(cli.Count(&d.ordererThreshold, 0, block.MaxSigners), "orderer-threshold", "new network: the quorum, which is how many of several orderers must sign a block; 0: 2 of 3, 3 of 4, 4 of 5, 5 of 7; a number other than the quorum of bft implies --ordering raft")
	flags.Var(publicKeys(&d.administrators), "administrator", "new network: administrators, who can change its rules later, as IDs, key files, or files with IDs; none: create a key")
	flags.Var(cli.Count(&d.threshold, 0, block.MaxSigners), "administrator-threshold", "new network: how many administrators must sign a change; 0: just over half of them")
	flags.BoolVar(&d.fixedRules, "fixed-rules", false, "new network: no administrators; its rules cannot change before peer chain upgrade")
}

// orderingFlag adds the flag --ordering of a new network.
func orderingFlag(flags *pflag.FlagSet, protocol *string) {
	flags.Var(cli.Text(protocol, change.BFT, change.Raft), "ordering", "new network: protocol of several orderers: bft, which tolerates Byzantine orderers, or raft, which older releases know; none: bft")
}

// newNetworkFlags are the flags that define a new network.
var newNetworkFlags = slices.Concat([]string{"admit", "admit-file", "permissioned", "writer", "writer-file", "orderer", "ordering", "orderer-threshold", "administrator", "administrator-threshold", "fixed-rules"}, appRuleFlags, limitFlags)

// limitFlags are the flags of addLimits.
var limitFlags = []string{"max-tx-bytes", "max-body-bytes", "max-block-txs", "max-lifetime"}

// addLimits adds a flag for each limit of a new network. Package genesis checks the values.
func addLimits(flags *pflag.FlagSet, l *genesis.Limits) {
	const maxCount = 1 << 30
	flags.Var(cli.WithDefault(cli.Size(&l.MaxTxBytes), cli.Size(new(genesis.DefaultMaxTxBytes))), "max-tx-bytes", "new network: maximum size of a transaction; a Cosmos SDK chain gets 1MiB instead of the default")
	flags.Var(cli.WithDefault(cli.Size(&l.MaxBodyBytes), cli.Size(new(genesis.DefaultMaxBodyBytes))), "max-body-bytes", "new network: maximum size of all transactions in a block")
	flags.Var(cli.WithDefault(cli.Count(&l.MaxBlockTxs, 0, maxCount), cli.Count(new(genesis.DefaultMaxBlockTxs), 0, 0)), "max-block-txs", "new network: maximum number of transactions in a block")
	flags.Var(cli.WithDefault(cli.Number(&l.MaxLifetime), cli.Number(new(uint64(genesis.NewMaxLifetime)))), "max-lifetime", "new network: maximum number of blocks until a transaction expires; lower values also lower the sustained rate of blocks")
}

// check returns an error if parameters of a new network are given together with a genesis file.
func (d *networkDefinition) check(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	d.hasChainID = given("chain-id")
	switch { // a value is empty if a variable of a script is not set
	case given("genesis") && d.path == "":
		return cli.Usagef("--genesis is empty: name the genesis file of the network to join, or leave it out to define a new network")
	case given("admit") && len(d.admit) == 0 && len(d.admitFiles) == 0:
		return cli.Usagef("--admit names nobody: want one or more peer IDs; --permissioned admits only the orderers, and without both every peer may connect")
	case slices.Contains(d.admitFiles, "") && len(d.admit) == 0:
		return cli.Usagef("--admit-file is empty: want a file with one peer ID per line")
	case !given("genesis"):
		return errors.Join(refuseEmpty(cmd, "orderer", "administrator", "writer", "writer-file", "app-genesis"), d.checkOrderers(), d.checkAdministrators())
	}
	if given("chain-id") {
		return cli.Usagef("--chain-id %s with --genesis %s: the genesis has the name of the network, so leave --chain-id out", d.chainID, d.path)
	}
	for _, name := range newNetworkFlags {
		if given(name) {
			return cli.Usagef("--%[1]s with --genesis %[2]s: the genesis has this value: leave --%[1]s out to join the network, or --genesis to define a new one. Administrators change the rules of a running network with peer chain propose", name, d.path)
		}
	}
	return nil
}

// refuseEmpty returns an error if one of the flags is given with an empty value.
func refuseEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
			return cli.Usagef("--%s is empty: give it a value, or leave it out", name)
		}
	}
	return nil
}

// checkOrderers returns an error if the flags about several orderers contradict other flags.
func (d *networkDefinition) checkOrderers() error {
	switch {
	case len(d.orderers) == 0 && d.ordererThreshold > 0:
		return cli.Usagef("--orderer-threshold without --orderer: name the other orderers, or leave it out")
	case len(d.orderers) == 0 && d.protocol != "":
		return cli.Usagef("--ordering without --orderer: name the other orderers, or leave it out")
	case len(d.orderers) > 0 && d.fixedRules:
		return cli.Usagef("--orderer with --fixed-rules: a network with several orderers has administrators, so that they can replace a lost orderer")
	}
	return nil
}

// ordering returns the orderers of the new network. One of them has the key.
func (d *networkDefinition) ordering(key sig.Key) genesis.Ordering {
	self := genesis.PeerID(key.Public())
	if len(d.orderers) == 0 {
		return genesis.Ordering{Type: "solo", Orderer: self}
	}
	orderers := genesis.NewPeerList(append([]string{self}, d.orderers...)...)
	if d.protocol == change.Raft || d.protocol == "" && d.thresholdNeedsRaft() {
		return genesis.Ordering{Type: change.Raft, Orderers: orderers, Threshold: d.ordererThreshold}
	}
	return genesis.Ordering{Type: change.BFT, Orderers: orderers}
}

// quorum returns how many of the new network's orderers must sign a block with BFT.
func (d *networkDefinition) quorum() int { return block.Quorum(len(d.orderers) + 1) }

// thresholdNeedsRaft reports whether --orderer-threshold has a value that BFT does not allow.
func (d *networkDefinition) thresholdNeedsRaft() bool {
	return len(d.orderers) > 0 && d.ordererThreshold > 0 && d.ordererThreshold != d.quorum()
}

// warnImpliedRaft reports that the new network uses Raft, if --ordering has not asked for it.
func (d *networkDefinition) warnImpliedRaft(w io.Writer) {
	if d.protocol == "" && d.thresholdNeedsRaft() {
		fmt.Fprintf(w, "the network uses Raft, in which one faulty orderer can stop the chain: --orderer-threshold %d implies --ordering raft, since with bft %d of %d orderers sign a block\n", d.ordererThreshold, d.quorum(), len(d.orderers)+1)
	}
}

// loadGenesis reads a genesis file that the user has named.
func loadGenesis(path string) (*genesis.Genesis, error) {
	g, err := genesis.Load(path)
	return g, notFoundIfMissing(err)
}

// forFile is like loadGenesis, for commands whose flag --genesis has a default.
func (d *networkDefinition) forFile(cmd *cobra.Command) (*genesis.Genesis, error) {
	g, err := loadGenesis(d.path)
	if errors.Is(err, fs.ErrNotExist) && !cmd.Flags().Changed("genesis") {
		err = cli.NotFound(fmt.Errorf("there is no %s here: name the genesis file of the network with --genesis; each home of a peer has one", d.path))
	}
	return g, err
}

// genesis returns the genesis of the existing network, or creates the genesis of the new network, one of whose orderers has the key.
func (d *networkDefinition) genesis(warnings io.Writer, key sig.Key) (*genesis.Genesis, error) {
	if d.path != "" {
		g, err := loadGenesis(d.path)
		if err != nil {
			return nil, err
		}
		return g, d.app.load(g, d.path)
	}
	if d.protocol == change.BFT && d.thresholdNeedsRaft() {
		return nil, cli.Usagef("--orderer-threshold %d with --ordering bft: the quorum signs a block, which is %d of %d orderers, so leave one of the flags out", d.ordererThreshold, d.quorum(), len(d.orderers)+1)
	}
	admission := genesis.Admission{Type: "open"}
	admitted, err := listedIDs("admit", d.admit, d.admitFiles, warnings)
	if err != nil {
		return nil, err
	}
	if _, err := change.ParseNewIDs("orderer", d.orderers); err != nil {
		return nil, err
	}
	if d.permissioned && len(admitted) == 0 { // a genesis cannot have an empty list
		admitted = []string{genesis.PeerID(key.Public())}
	}
	if len(admitted) > 0 {
		admission = genesis.Admission{Type: "list", Peers: admitted}
	}
	writers, err := listedIDs("writer", d.writers, d.writerFiles, warnings)
	if err != nil {
		return nil, err
	}
	d.limits.MaxLifetime = cmp.Or(d.limits.MaxLifetime, genesis.NewMaxLifetime)
	definition := genesis.Genesis{
		ChainID:   d.chainID,
		Ordering:  d.ordering(key),
		Admission: admission,
		Writers:   writers,
		Coding:    genesis.ReedSolomon,
		Limits:    d.limits,

		Administrators: d.administration(),
	}
	if err := d.app.define(&definition, d.hasChainID); err != nil {
		return nil, err
	}
	g, err := genesis.New(definition)
	if err != nil {
		return nil, cli.Usagef("new network: %w", err)
	}
	d.app.warnOfUnmetNeeds(warnings, g)
	return g, nil
}

// listedIDs returns the IDs of a pair of flags, such as --writer and --writer-file.
func listedIDs(flag string, ids, paths []string, warnings io.Writer) ([]string, error) {
	if slices.Equal(paths, []string{""}) { // check allows that beside --admit
		paths = nil
	}
	listed, err := readLists(flag+"-file", paths, warnings)
	if err != nil {
		return nil, err
	}
	keys, err := change.ParseNewIDs(flag, slices.Concat(ids, listed))
	return change.IDs(keys), err
}

// readLists returns the IDs in all files of a flag. An ID that several of them have counts once.
func readLists(flag string, paths []string, warnings io.Writer) (ids []string, err error) {
	seen := map[string]bool{}
	for _, path := range paths {
		listed, err := change.ReadList(flag, path, warnings)
		if err != nil {
			return nil, err
		}
		listed = slices.DeleteFunc(listed, func(id string) bool { return seen[id] })
		for _, id := range listed {
			seen[id] = true
		}
		ids = append(ids, listed...)
	}
	return ids, nil
}

// warnEquivalent warns if an editor may have changed bytes of the genesis file without changing its content. The file would then
// define another network, in which the peer would be alone.
func (d *networkDefinition) warnEquivalent(w io.Writer, g *genesis.Genesis) {
	if difference, _ := g.EquivalentFile(g.ID()); d.path != "" && difference != "" {
		fmt.Fprintf(w, "%s has %s. If an editor or a copy program has changed the file in this way, it defines another network, in which this peer is alone. At another peer, peer status must show the genesis %s; if it shows another one, copy the other peer's file byte for byte, and create this home again\n", d.path, difference, g.ID())
	}
}
