package main

import (
	"cmp"
	"context"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/admin/recovery"
	"grapevine/testnet/local"
)

// chainRecovery has the flags of peer chain recover.
type chainRecovery struct {
	addrs     []string          // of the APIs of the members that still run
	dir       *string           // directory of a testnet
	add       []string          // IDs of new orderers
	destroyed []string          // IDs of orderers that can never return
	removed   []string          // IDs of orderers that are faulty, or whose keys others have
	trust     string            // block with which the chain continues, if the nodes have different ones
	ignored   []string          // IDs of members whose reports do not count
	network   networkDefinition // the administrators of a network that had none
	ordering  string            // see change.Ordering
	file      string
	keyPaths  []string // empty: only show what the command would do
	confirmed bool
	creds     *credentials
	timeout   *time.Duration
	out       *cli.Output
}

func chainRecoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Replace orderers after their quorum is lost, or end a halt",
		Long: `Replace lost orderers when too few are left to order blocks, so that peer chain propose cannot
do it. The administrators seal a block that names the next orderers: those that still answer,
and those of --add-orderer. Nothing that a running member has committed is lost.

Give the API addresses of all members that still run with --api, above all those of the
orderers. Without --key the command only shows what it would do. With --key it

  1. makes the remaining orderers sign that they order nothing more,
  2. takes the longest chain, and the last blocks in the orderers' logs,
  3. seals a block with the new orderers, and submits it to the members.

The next orderers keep the protocol, unless --ordering bft switches it, or one orderer becomes
several. These use BFT, unless you give --ordering raft. If a running member is too old for BFT,
the switch needs --ordering bft, and that member stays behind.

If several administrators must sign, each runs the command with the file of the one before:
first all sign the request to the orderers, and then all seal the block. An interrupted command
can be repeated.

Orderers that do not answer may only be cut off. If they could still order blocks by themselves,
name them with --destroyed, and only if they can never return: what only they have is lost.

With BFT, name a faulty orderer that still runs with --remove-orderer. It is not asked, and
cannot prevent the recovery.

The command also ends a halt. A network halts when an orderer has equivocated, that is, signed
two blocks at one height, as after the theft of its key. Name that orderer with --remove-orderer.
If the peers have different blocks, --trust selects the right one; those with the other one then
name it, and follow when their operators agree. In a network without administrators, the orderer's own key signs, and the
network gets an administrator.`,
		Example: `  peer chain recover --api alice:9700,bob:9700,carol:9700 --add-orderer 12D3KooW…
  peer chain recover --api alice:9700,bob:9700,carol:9700 --add-orderer 12D3KooW… --key alice-administrator.key
  peer chain recover --api bob:9700,carol:9700 --file recovery.json --key bob-administrator.key
  peer chain recover --dir .testnet --add-orderer 12D3KooW… --destroyed 12D3KooW…
  peer chain recover --api alice:9700,bob:9700 --remove-orderer 12D3KooW… --add-orderer 12D3KooW… --key alice-administrator.key`,
		Args: cobra.NoArgs,
	}
	c := &chainRecovery{addrs: defaultAddrs(), dir: dirFlag(cmd)}
	cmd.Flags().Lookup("dir").Usage = "ask all running peers of the testnet in this directory, instead of --api"
	cmd.Flags().Var(cli.List(&c.addrs), "api", "addresses of the APIs of all members that still run (GRAPEVINE_API)")
	hidePassword(cmd, c.addrs[0])
	c.creds = credentialFlags(cmd)
	cmd.Flags().Var(publicKeys(&c.add), "add-orderer", "peer IDs of new orderers, which must be running")
	cmd.Flags().Var(publicKeys(&c.destroyed), "destroyed", "peer IDs of lost orderers that can never return")
	cmd.Flags().Var(publicKeys(&c.removed), "remove-orderer", "peer IDs of faulty orderers, which may be running; without BFT only after a halt")
	cmd.Flags().StringVar(&c.trust, "trust", "", "after a halt: HEIGHT:ID of the block with which the chain continues, if the peers have different ones")
	cmd.Flags().Var(publicKeys(&c.network.administrators), "administrator", "in a network without administrators: its first ones, as IDs, key files, or files with IDs; none: create a key")
	cmd.Flags().Var(publicKeys(&c.ignored), "ignore", "peer IDs of faulty members, whose heights, rules and logs do not count")
	cmd.Flags().Var(cli.Path(&c.file), "file", "file with the state of the recovery; none: recovery-ID.json, where ID names the lost set of orderers")
	switchFlag(cmd, &c.ordering)
	administratorKeyFlag(cmd, &c.keyPaths)
	confirmFlag(cmd, &c.confirmed)
	c.timeout = cmd.Flags().Duration("timeout", time.Minute, "how long to wait for the members")
	c.out = cli.OutputFlag(cmd)
	cmd.RunE = c.run
	return cmd
}

func (c *chainRecovery) run(cmd *cobra.Command, _ []string) error {
	o, err := c.options(cmd)
	if err != nil {
		return err
	}
	c.creds.listed, c.creds.several = c.addrs, len(c.addrs) > 1 && !cmd.Flags().Changed("dir")
	var members []recovery.Member
	for _, addr := range c.addrs {
		client, err := c.creds.dial(addr)
		if err != nil {
			return err
		}
		defer client.Close()
		members = append(members, client)
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), *c.timeout)
	defer cancel()
	res, err := recovery.Run(ctx, members, o)
	if err != nil {
		return err
	}
	result := newRecoveryResult(res)
	return c.out.Print(cmd, result, result.table)
}

// options parses the flags. For a testnet it sets the addresses to those of its running peers.
func (c *chainRecovery) options(cmd *cobra.Command) (o recovery.Options, err error) {
	o = recovery.Options{File: c.file, Ordering: new(orderingOf(c.ordering)), Confirmed: c.confirmed, Progress: cmd.ErrOrStderr()}
	o.CertificateVersion = versionCertificates
	o.FirstAdministrators = func() (genesis.Administrators, []change.Key, error) { return c.firstAdministrators(cmd.ErrOrStderr()) }
	if err := refuseEmpty(cmd, "administrator", "add-orderer"); err != nil {
		return o, err
	}
	if cmd.Flags().Changed("dir") {
		if cmd.Flags().Changed("api") {
			return o, cli.Usagef("--api and --dir: select the nodes in one way")
		}
		o.Dir = *c.dir
		if c.addrs, err = testnetAPIs(o.Dir); err != nil {
			return o, err
		}
	}
	var errs [6]error
	o.Trust, errs[0] = parseTrust(c.trust)
	o.Add, errs[1] = change.ParseNewIDs("add-orderer", c.add)
	o.Destroyed, errs[2] = change.ParseIDs("destroyed", c.destroyed)
	o.Removed, errs[3] = change.ParseIDs("remove-orderer", c.removed)
	o.Ignored, errs[4] = change.ParseIDs("ignore", c.ignored)
	o.Keys, errs[5] = loadKeys(c.keyPaths)
	return o, cmp.Or(errs[:]...)
}

// firstAdministrators returns the administrators for a network without any. Unless --administrator names them, it creates a key beside the
// orderer's home.
func (c *chainRecovery) firstAdministrators(warnings io.Writer) (genesis.Administrators, []change.Key, error) {
	created, err := c.network.findAdministrators(warnings, filepath.Dir(c.keyPaths[0]))
	if created != nil {
		err = created.create()
	}
	return c.network.administration(), c.network.administratorKeys, err
}

// testnetAPIs returns the addresses of the running peers of a testnet.
func testnetAPIs(dir string) (addrs []string, err error) {
	n, err := local.Open(dir)
	if err != nil {
		return nil, testnetError(err)
	}
	for _, p := range n.Peers {
		if running, err := p.Process.Running(); err == nil && running {
			addrs = append(addrs, p.API)
		}
	}
	return addrs, nil
}
