package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
)

func provisionCommand() *cobra.Command {
	return cli.Group("provision", "Create the keys and homes of numbered peers, for containers",
		"  peer provision network mynet -n 4\n  peer provision home mynet --index 0 --home /var/lib/grapevine --host 'peer-{index}'",
		provisionNetworkCommand(), provisionHomeCommand())
}

const (
	// maxProvisioned is the largest number of peers that are provisioned. Their keys fit into a Secret of Kubernetes.
	maxProvisioned = 10_000
	// recommendedOrderers is the number of orderers of a provisioned network that has so many peers.
	recommendedOrderers = 4
)

// provisionedKey returns the path of a peer's key in the directory of a provisioned network.
func provisionedKey(dir string, index int) string {
	return filepath.Join(dir, fmt.Sprintf("peer-%d.key", index))
}

// provisionedNetwork is the output of peer provision network.
type provisionedNetwork struct {
	Dir              string   `json:"dir"`
	ChainID          string   `json:"chain_id"`
	GenesisID        string   `json:"genesis_id"`
	PeerIDs          []string `json:"peer_ids"` // by index
	Orderers         []int    `json:"orderers"` // indexes of the peers that the genesis names as orderers
	Ordering         string   `json:"ordering"` // as in initResult
	OrdererThreshold int      `json:"orderer_threshold"`
	Admission        string   `json:"admission"`                   // as in initResult
	Writers          int      `json:"writers,omitempty"`           // as in initResult
	AdministratorKey string   `json:"administrator_key,omitempty"` // as in initResult
}

// provisioning has the flags of peer provision network.
type provisioning struct {
	peers, orderers int
	permissioned    bool
	network         networkDefinition
}

const provisionNetworkHelp = `Create a directory with the keys of numbered peers (peer-0.key, peer-1.key, …) and the genesis
of their network (genesis.json). The first peers are its orderers. Several orderers use BFT,
unless you give --ordering raft. The directory can become a Secret of Kubernetes, or a volume,
from which peer provision home makes each peer's home.

The command can be repeated. It keeps the keys and the genesis that DIR has, and with a
higher --peers it adds keys. With --genesis the peers join an existing network.

The key of the network's administrator is created beside DIR, as by peer init. Whoever
reads DIR has the keys of all orderers: where orderers belong to different people, each
of them runs peer init instead.`

func provisionNetworkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "network DIR",
		Short: "Create the keys of numbered peers, and their genesis",
		Long:  provisionNetworkHelp,
		Example: `  peer provision network mynet -n 4
  peer provision network mynet -n 6        adds two keys
  peer provision network mynet -n 7 --orderers 5 --permissioned --chain-id mynet
  peer provision network mynet -n 4 --writer-file writers.txt
  peer provision network ours -n 2 --genesis theirs/genesis.json`,
		Args: cobra.ExactArgs(1),
	}
	p := provisioning{peers: recommendedOrderers}
	flags := cmd.Flags()
	flags.VarP(cli.Count(&p.peers, 1, maxProvisioned), "peers", "n", "number of peers")
	flags.Var(cli.Count(&p.orderers, 0, block.MaxSigners), "orderers", "new network: how many of the first peers order; 0: four, or one if there are fewer peers")
	flags.BoolVar(&p.permissioned, "permissioned", false, "new network: only these peers may connect, until administrators admit others")
	ofInit := pflag.NewFlagSet("", pflag.ContinueOnError)
	p.network.addFlags(ofInit)
	for _, name := range slices.Concat([]string{"genesis", "chain-id", "writer", "writer-file", "ordering", "orderer-threshold", "administrator", "administrator-threshold", "app-genesis"}, appRuleFlags, limitFlags) {
		flags.AddFlag(ofInit.Lookup(name))
	}
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var dir string
		if err := cli.Path(&dir).Set(args[0]); err != nil {
			return cli.Usagef("directory %q: %w", args[0], err)
		}
		if err := p.check(cmd); err != nil {
			return err
		}
		res, err := p.run(cmd.ErrOrStderr(), filepath.Clean(dir))
		if err != nil {
			return err
		}
		return out.Print(cmd, res, res.table)
	}
	return cmd
}

// check returns an error for contradictory flags, and sets the default of --orderers.
func (p *provisioning) check(cmd *cobra.Command) error {
	p.network.hasChainID = cmd.Flags().Changed("chain-id")
	if cmd.Flags().Changed("genesis") {
		if p.orderers > 0 || p.permissioned {
			return cli.Usagef("--orderers or --permissioned with --genesis %s: the genesis defines who orders and who may connect, so leave them out", p.network.path)
		}
		return p.network.check(cmd)
	}
	if p.orderers == 0 {
		if p.orderers = 1; p.peers >= recommendedOrderers {
			p.orderers = recommendedOrderers
		}
	}
	if p.orderers > p.peers {
		return cli.Usagef("--orderers %d with --peers %d: orderers are peers, so want at most %[2]d", p.orderers, p.peers)
	}
	if p.orderers == 1 && p.network.protocol != "" {
		return cli.Usagef("--ordering with one orderer: set --orderers to more, or leave it out")
	}
	if p.orderers == 1 && p.network.ordererThreshold > 0 {
		return cli.Usagef("--orderer-threshold with one orderer: set --orderers to more, or leave it out")
	}
	return refuseEmpty(cmd, "administrator", "writer", "writer-file", "app-genesis")
}

// run creates the files that a directory lacks. It writes nothing before all is checked, and the genesis last.
func (p *provisioning) run(warnings io.Writer, dir string) (res provisionedNetwork, err error) {
	keys, isNew, err := loadOrGenerateKeys(dir, p.peers)
	if err != nil {
		return res, err
	}
	res = provisionedNetwork{Dir: dir, Orderers: []int{}}
	for _, key := range keys {
		res.PeerIDs = append(res.PeerIDs, genesis.PeerID(key.Public()))
	}
	path := filepath.Join(dir, genesisFile)
	g, err := genesis.Load(path)
	hasGenesis := err == nil
	var administrator *administratorKey
	if hasGenesis {
		err = p.checkKept(warnings, path, g)
	} else if errors.Is(err, fs.ErrNotExist) {
		g, administrator, err = p.define(warnings, dir, keys[0], res.PeerIDs)
	}
	if err != nil {
		return res, err
	}
	if err := createKeys(dir, keys, isNew); err != nil {
		return res, err
	}
	if administrator != nil {
		if err := administrator.create(); err != nil {
			return res, err
		}
		res.AdministratorKey = administrator.path
	}
	if !hasGenesis {
		if err := p.writeGenesis(dir, g); err != nil {
			return res, err
		}
	}
	res.ChainID, res.GenesisID, res.OrdererThreshold = g.ChainID, g.ID().String(), g.Ordering.Signatures()
	res.Ordering, res.Admission, res.Writers = g.Ordering.Type, g.Admission.Type, len(g.Writers)
	p.network.warnImpliedRaft(warnings)
	p.network.warnUnproven(warnings)
	for i, key := range keys {
		if g.Produces(key.Public()) {
			res.Orderers = append(res.Orderers, i)
		}
		if isNew[i] && hasGenesis {
			fmt.Fprintf(warnings, "%s did not exist, so peer %d is a new peer. If the file was lost, replace the new one with your copy\n", provisionedKey(dir, i), i)
		}
		if isNew[i] && !chain.FromGenesis(g).Admits(key.Public()) {
			fmt.Fprintf(warnings, "the genesis does not admit peer %d. It connects after: peer chain propose --admit %s\n", i, res.PeerIDs[i])
		}
	}
	return res, nil
}

// writeGenesis writes the genesis, after that of the application.
func (p *provisioning) writeGenesis(dir string, g *genesis.Genesis) error {
	if raw := p.network.app.bytes(); raw != nil {
		if err := durable.Replace(filepath.Join(dir, homefile.AppGenesis), raw, 0o644); err != nil {
			return err
		}
	}
	return durable.Create(filepath.Join(dir, genesisFile), g.Bytes(), 0o644)
}

// checkKept returns an error if --genesis, --permissioned, --writer or --ordering contradicts the genesis that the directory has.
func (p *provisioning) checkKept(warnings io.Writer, path string, kept *genesis.Genesis) error {
	if p.permissioned && kept.Admission.Type != "list" {
		return cli.Refused(fmt.Errorf("%s defines an open network, and --permissioned does not change it: name a new directory, or leave the flag out", path))
	}
	writers, err := listedIDs("writer", p.network.writers, p.network.writerFiles, warnings)
	if err != nil {
		return err
	}
	if len(writers) > 0 && !slices.Equal(slices.Sorted(slices.Values(writers)), slices.Sorted(slices.Values(kept.Writers))) {
		return cli.Refused(fmt.Errorf("%s does not have this list of writers, and --writer does not change it: name a new directory, or leave the flag out; peer chain propose changes the writers of a running network", path))
	}
	if protocol := p.network.protocol; protocol != "" && protocol != kept.Ordering.Type {
		return cli.Refused(fmt.Errorf("%s has the ordering %s, and --ordering %s does not change it: name a new directory, or leave the flag out; peer chain propose --ordering bft switches a running network", path, kept.Ordering.Type, protocol))
	}
	if p.network.app.path != "" {
		if err := p.network.app.load(kept, path); err != nil {
			return err
		}
	}
	if p.network.path == "" {
		fmt.Fprintf(warnings, "%s exists, and stays as it is: peer chain propose changes the rules of a running network\n", path)
		return nil
	}
	given, err := loadGenesis(p.network.path)
	if err == nil && given.ID() != kept.ID() {
		err = cli.Refused(fmt.Errorf("%s is of another network than --genesis %s: name a new directory", path, p.network.path))
	}
	return err
}

// define returns the genesis for a directory without one, and the key of its administrator if that has to be created. First is
// the key of peer 0.
func (p *provisioning) define(warnings io.Writer, dir string, first sig.Key, ids []string) (*genesis.Genesis, *administratorKey, error) {
	if p.network.path == "" {
		p.network.orderers = ids[1:p.orderers]
	}
	if p.permissioned {
		p.network.admit = ids
	}
	administrator, err := p.network.findAdministrators(warnings, dir)
	if err != nil {
		return nil, nil, err
	}
	g, err := p.network.genesis(warnings, first)
	return g, administrator, err
}

// loadOrGenerateKeys returns the keys of the first peers. It generates those that the directory lacks, and does not write them.
func loadOrGenerateKeys(dir string, peers int) (keys []sig.Key, isNew []bool, err error) {
	for i := range peers {
		key, err := sig.LoadKey(provisionedKey(dir, i))
		lacks := errors.Is(err, fs.ErrNotExist)
		if lacks {
			key = sig.Generate()
		} else if err != nil {
			return nil, nil, err
		}
		keys, isNew = append(keys, key), append(isNew, lacks)
	}
	return keys, isNew, nil
}

// createKeys writes the new keys into a directory, which it creates if necessary.
func createKeys(dir string, keys []sig.Key, isNew []bool) error {
	if err := durable.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for i, key := range keys {
		if !isNew[i] {
			continue
		}
		if err := sig.CreateKey(provisionedKey(dir, i), key); err != nil {
			return err
		}
	}
	return nil
}

func (r provisionedNetwork) table(w io.Writer) {
	fmt.Fprintf(w, "directory\t%s\nnetwork\t%s\ngenesis\t%s\nadmission\t%s\n", r.Dir, r.ChainID, r.GenesisID, admissionText(r.Admission))
	printWriterCount(w, r.Writers)
	for i, id := range r.PeerIDs {
		fmt.Fprintf(w, "peer %d\t%s\n", i, id)
	}
	var orderers []string
	for _, i := range r.Orderers {
		orderers = append(orderers, strconv.Itoa(i))
	}
	if len(orderers) == 0 {
		fmt.Fprint(w, "orderers\tnone of these peers\n")
	} else {
		fmt.Fprintf(w, "orderers\t%s; the quorum is %d\n", strings.Join(orderers, ","), r.OrdererThreshold)
	}
	fmt.Fprintf(w, "ordering\t%s\n", r.Ordering)
	if r.AdministratorKey != "" {
		fmt.Fprintf(w, "administrator\t%s\n\tThis key changes the rules of the network. Keep a copy, and give it to no peer.\n", r.AdministratorKey)
	}
}
