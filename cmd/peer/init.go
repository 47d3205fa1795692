package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/identity"
	"grapevine/internal/text/errkind"
)

// initResult is the output of peer init.
type initResult struct {
	Home      string `json:"home"`
	PeerID    string `json:"peer_id"`
	ChainID   string `json:"chain_id"`
	GenesisID string `json:"genesis_id"`
	Orderer   bool   `json:"orderer"`
	Ordering  string `json:"ordering"`          // solo, bft or raft, as in the genesis
	Admission string `json:"admission"`         // open or list, as in the genesis
	Writers   int    `json:"writers,omitempty"` // number of writers in the genesis; 0: every key may write
	// AppGenesis is the SHA-256 of the application's genesis, if the network has one.
	AppGenesis string `json:"app_genesis,omitempty"`
	// AdministratorKey is the path of the key of the new network's administrator, if the command has created or found one.
	AdministratorKey string `json:"administrator_key,omitempty"`

	orderers, signatures int // the number of orderers, and how many of them must sign a block
}

func newInitResult(home string, key sig.Key, g *genesis.Genesis) initResult {
	return initResult{
		Home: home, PeerID: genesis.PeerID(key.Public()), ChainID: g.ChainID, GenesisID: g.ID().String(),
		Orderer: g.Produces(key.Public()), Ordering: g.Ordering.Type, Admission: g.Admission.Type, Writers: len(g.Writers), AppGenesis: g.AppGenesis,
		orderers: len(g.Ordering.PeerIDs()), signatures: g.Ordering.Signatures(),
	}
}

const initHelp = `Create the home directory of a peer, with its identity (identity.key, a private key), its
settings (config.toml), and the genesis of its network (genesis.json).

With --genesis the peer joins the network of that file. Without --genesis the command
defines a new network, whose orderer is this peer; the other peers need a copy of its
genesis.json. The network is open to every peer that has this file. With --admit or
--permissioned only the orderers and the listed peers may connect. Each of them
first creates its identity with peer key new, and later the rest of its home with
--genesis.

With --writer or --writer-file only the listed keys may send transactions. Earlier releases
refuse such a genesis.

With --app-genesis the network runs an ABCI application that begins with the state in that
file, and has its chain ID. The home gets a copy, app-genesis.json. A peer that joins needs
it too: beside the file of --genesis, or named by --app-genesis. Release 0.4.0 refuses a
network that was defined with --app-genesis, --app, --skipping or --idle-interval. Peers of
release 0.5.0 cannot join a new Cosmos SDK chain, or a network with --min-block-interval or
--skipping none.

With --orderer the network has several orderers: this peer and the named ones, which agree
on each block by a Byzantine fault tolerant protocol (BFT). Four are recommended: one of them
may then be down, be restored from an old copy, or be malicious. The others first create their
identities too. With --ordering raft they use Raft, as in older releases.

Administrators can change the rules of a running network, such as the admitted peers and
the limits, with peer chain propose. If --administrator names none, the command creates a
key for one, in a file beside DIR. Keep this file on another machine, and make a copy of
it: if it is lost, the rules can never change. If the file exists, the command uses it. If
there can be no file beside DIR, as in a container whose volume DIR is, the network has no
administrators until peer chain upgrade.

If DIR has an identity from peer key new, the command uses it. Otherwise the identity is a
copy of --key, or a new one. Settings given as flags are written into config.toml. If DIR
has a config.toml already, the command uses it unchanged; if it is a link to a missing
file, the command creates that file.

DIR may exist as long as it has no other files; the new files then belong to the owner of
DIR.

Until the peer's first start you can repeat the command with corrected flags. It keeps the
identity, replaces the genesis, and updates the given settings. After that start, or if the
identity is a copy of --key, the command does not change a complete home, and fails.`

const initExample = `  peer init --home alice
  peer init --home alice --admit 12D3KooW…,12D3KooW…
  peer init --home alice --admit-file peers.txt --max-tx-bytes 256KiB
  peer init --home alice --writer 12D3KooW… --writer-file writers.txt
  peer init --home alice --orderer 12D3KooW…,12D3KooW…,12D3KooW… --permissioned
  peer init --home alice --administrator 12D3KooW…,12D3KooW…,12D3KooW…
  peer init --home alice --app-genesis sim.json --idle-interval 5s --min-block-interval 5s
  peer init --home bob --genesis alice/genesis.json --api 127.0.0.1:9710 \
      --listen /ip4/127.0.0.1/udp/9711/quic-v1 \
      --bootstrap /ip4/127.0.0.1/udp/9701/quic-v1/p2p/12D3KooW…`

// initialization has the flags of peer init.
type initialization struct {
	home, keyPath string
	network       networkDefinition
	settings      *settings
	out           *cli.Output
}

func initCommand() *cobra.Command {
	in := &initialization{settings: defaultSettings()}
	cmd := &cobra.Command{
		Use:     "init --home DIR [--genesis FILE]",
		Short:   "Create a home directory: identity, config, genesis",
		Long:    initHelp,
		Example: initExample,
		Args:    cobra.NoArgs,
		RunE:    in.run,
	}
	homeFlag(cmd, &in.home)
	in.network.addFlags(cmd.Flags())
	cmd.Flags().Var(cli.Path(&in.keyPath), "key", "key file to copy as the identity; none: the identity in DIR, or a new one")
	in.settings.addFlags(cmd.Flags())
	in.out = cli.OutputFlag(cmd)
	cli.UsualFlags(cmd, "home", "genesis", "bootstrap", "chain-id", "orderer", "admit", "writer", "administrator", "app")
	return cmd
}

func (in *initialization) run(cmd *cobra.Command, _ []string) error {
	if err := errors.Join(refuseEmpty(cmd, "key"), in.network.check(cmd)); err != nil {
		return err
	}
	target, err := inspectHome(in.home)
	if target.HasKey && errors.Is(err, errkind.ErrRefused) {
		return in.correct(cmd, err)
	}
	if err != nil {
		return err
	}

	if err := readSettings(target, in.settings, cmd.Flags()); err != nil {
		return err
	}
	key, err := loadOrCreateIdentity(&target, in.keyPath)
	if err != nil {
		return in.settings.explainPassphrase(err, cmp.Or(in.keyPath, filepath.Join(in.home, keyFile)))
	}
	if _, err := in.settings.agentOf(in.home, key, cmp.Or(in.keyPath, "the home's key")); err != nil {
		return err
	}
	g, administrator, err := in.define(cmd.ErrOrStderr(), key)
	if err != nil {
		return err
	}

	// All input is read, and the files belong together.
	cli.MustCleanUp()
	if administrator != nil { // before the home, so that no network exists whose administrator's key is lost
		if err := administrator.create(); err != nil {
			return err
		}
	}
	target.AppGenesis = in.network.app.bytes()
	given := append(in.settings.changed(cmd.Flags()), snapshotSetting(newSnapshotInterval))
	config := writeConfig(defaultSettings().table(), given)
	if err := target.Create(key, g, config); err != nil {
		return err
	}
	return in.report(cmd, key, g, administrator)
}

// define returns the home's genesis, and the administrator's key that belongs beside the home, if any. It writes no file.
func (in *initialization) define(warnings io.Writer, key sig.Key) (*genesis.Genesis, *administratorKey, error) {
	administrator, err := in.network.findAdministratorsOrNone(warnings, filepath.Clean(in.home))
	if err != nil {
		return nil, nil, err
	}
	in.network.app.isSet = in.settings.App != ""
	g, err := in.network.genesis(warnings, key)
	if err != nil {
		return nil, nil, err
	}

	cfg := in.settings.nodeConfig()
	cfg.Key, cfg.Genesis = key, g
	if err := cfg.Check(); err != nil {
		return nil, nil, cli.Usagef("%w", err)
	}
	return g, administrator, nil
}

// report prints the warnings about the finished home, and the result.
func (in *initialization) report(cmd *cobra.Command, key sig.Key, g *genesis.Genesis, administrator *administratorKey) error {
	c := newInitResult(in.home, key, g)
	if administrator != nil {
		c.AdministratorKey = administrator.path
	}

	warnings := cmd.ErrOrStderr()
	in.network.warnEquivalent(warnings, g)
	in.network.warnImpliedRaft(warnings)
	in.network.warnUnproven(warnings)
	home := newhome.Dir{Path: in.home}
	if in.network.path == "" {
		warnOfSlips(warnings, newhome.Slips(g, c.PeerID, in.settings.Bootstrap))
	} else if c.Orderer && home.MayHaveVoted(key) {
		c.warnNewLock(warnings)
	}
	c.warnNoPeers(warnings, in.settings)
	in.settings.warnOfConflicts(warnings, c.Orderer)
	c.warnNotAdmitted(warnings, chain.FromGenesis(g), key)

	return in.out.Print(cmd, c, func(w io.Writer) { c.table(w, in.settings.Alone) })
}

func warnOfSlips(w io.Writer, slips []string) {
	for _, slip := range slips {
		fmt.Fprintln(w, "warning: "+slip)
	}
	if len(slips) > 0 {
		fmt.Fprintln(w, "If this is a mistake, repeat the command with corrected flags before the first start. The peer keeps its ID.")
	}
}

// warnNewLock warns that the new lock of an orderer may be false. Only the operator knows whether the key was prepared for a new network,
// or is all that remains of a home. A quorum of such homes begins a second chain if the peers with the first one are down.
func (c initResult) warnNewLock(w io.Writer) {
	fmt.Fprintf(w, "%s states that this key has never signed a block in this network. If the key has been an orderer's in it, run peer restore --in-place before the first start: otherwise the orderer could begin a second chain\n", filepath.Join(c.Home, lockFile))
}

// warnNoPeers warns if the settings give the peer no way to find other peers.
func (c initResult) warnNoPeers(w io.Writer, s *settings) {
	if !c.Orderer && len(s.Bootstrap) == 0 && !s.MDNS {
		fmt.Fprintf(w, "no --bootstrap: this peer knows no other peers, and remains alone until another peer connects to it; set bootstrap in %s, or mdns if other peers are on the same link\n", filepath.Join(c.Home, configFile))
	}
}

// warnNotAdmitted warns if the genesis does not admit the peer. It can connect when administrators have admitted it.
func (c initResult) warnNotAdmitted(w io.Writer, r *chain.Rules, key sig.Key) {
	if r.Admits(key.Public()) {
		return
	}
	advice := "peer chain propose --admit " + c.PeerID
	if !r.Amendable() {
		advice += ", in this network after peer chain upgrade"
	}
	fmt.Fprintf(w, "the genesis does not admit this peer. Unless it has been admitted since, an administrator has to do so before it can connect: %s\n", advice)
}

// table prints the result, and the next command.
func (c initResult) table(w io.Writer, alone bool) {
	fmt.Fprintf(w, "home\t%s\npeer ID\t%s\nnetwork\t%s\ngenesis\t%s\norderer\t%s\n", c.Home, c.PeerID, c.ChainID, c.GenesisID, yesNo(c.Orderer))
	fmt.Fprintf(w, "admission\t%s\n", admissionText(c.Admission))
	printWriterCount(w, c.Writers)
	when := "after another peer has answered; if the genesis lists peers, after most of them have"
	if c.orderers > 1 {
		fmt.Fprintf(w, "ordering\t%s\n", c.Ordering)
		when = fmt.Sprintf("while %d of the %d orderers run", c.signatures, c.orderers)
	}
	if c.Orderer && !alone {
		fmt.Fprintf(w, "orders\t%s. Other peers join with %s:\n\tpeer init --home DIR --genesis FILE --bootstrap ADDRESS/p2p/PEER_ID\n", when, filepath.Join(c.Home, genesisFile))
	}
	if c.AppGenesis != "" {
		fmt.Fprintf(w, "application\t%s\n\tEach peer that joins needs a copy of this file too, beside its copy of %s.\n", filepath.Join(c.Home, homefile.AppGenesis), genesisFile)
	}
	if c.AdministratorKey != "" {
		fmt.Fprintf(w, "administrator\t%s\n\tThis key changes the rules of the network, such as who may connect: see peer chain.\n", c.AdministratorKey)
		fmt.Fprint(w, "\tMove it to another machine, and keep a copy. Without it the rules can never change.\n")
	}
	fmt.Fprintf(w, "next\t%s\n", startCommandText(c.Home))
}

// admissionText explains the type of admission in a genesis.
func admissionText(admission string) string {
	if admission == "list" {
		return "permissioned: only the orderers and admitted peers may connect"
	}
	return "open: every peer that has the genesis may connect, and read the chain"
}

// printWriterCount prints how many writers a genesis lists, if it lists any.
func printWriterCount(w io.Writer, writers int) {
	if writers > 0 {
		fmt.Fprintf(w, "writers\t%d; no other key may send transactions\n", writers)
	}
}

// homeFlag adds the flag --home, whose default can be set by an environment variable.
func homeFlag(cmd *cobra.Command, home *string) {
	cmd.Flags().Var(cli.Path(home), "home", "home directory of the peer (GRAPEVINE_HOME)")
	cli.DefaultFrom(cmd, "home", "GRAPEVINE_HOME")
}

// checkHome returns an error if no home directory was given.
func checkHome(home string) error {
	if home == "" {
		return cli.Usagef("no home directory: name it with --home DIR or GRAPEVINE_HOME")
	}
	return nil
}

// readSettings reads the home's config.toml, if the file exists. Settings given as flags are then an error, since the command does
// not change an existing config.toml.
func readSettings(p newhome.Dir, s *settings, flags *pflag.FlagSet) error {
	if !p.HasConfig {
		return nil
	}
	path := filepath.Join(p.Path, configFile)
	if given := s.changed(flags); len(given) > 0 {
		return cli.Refused(fmt.Errorf("%s exists already, and is not changed: set %s in it, and leave --%s out", path, given[0].key, given[0].flag()))
	}
	return s.load(flags, path)
}

// loadOrCreateIdentity returns the key in the home, or else the key in the file at path, or else a new key, which it notes in home.
func loadOrCreateIdentity(home *newhome.Dir, path string) (sig.Key, error) {
	switch {
	case home.HasKey && path != "":
		return sig.Key{}, cli.Refused(fmt.Errorf("home %s has an identity already, %s: leave --key %s out, or name another directory", home.Path, keyFile, path))
	case home.HasKey:
		return identity.Load(filepath.Join(home.Path, keyFile))
	case path == "":
		home.IsNewKey = true
		return sig.Generate(), nil
	}
	key, err := identity.Load(path)
	return key, notFoundIfMissing(err)
}

// notFoundIfMissing gives the error of a missing file its exit code, and returns all others as they are.
func notFoundIfMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return cli.NotFound(err)
	}
	return err
}

// loadKey reads a key file that a flag names.
func loadKey(path string) (sig.Key, error) {
	key, err := sig.LoadKey(path)
	return key, notFoundIfMissing(err)
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
