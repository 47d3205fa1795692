package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/change"
	"grapevine/testnet/local"
)

// proposal has the flags of peer chain propose.
type proposal struct {
	at       *target
	steps    *stepFlags
	ordering string // see change.Ordering
	file     string // empty: named after the new rules
	keyPaths []string
	submit   bool
	submitFlags
}

func chainProposeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "propose",
		Short: "Write a change of the rules into a file, for administrators to sign",
		Long: `Write a change of the network's rules into a file, for administrators to sign with peer
chain sign. The command asks a peer for the current rules, and refuses a change with which
the network could not continue. It prints what the change does, and who has to sign it.

With --key the command also signs the change. With --submit, and enough signatures, it
submits the change at once, waits until a block has it, and writes no file unless --file
is given.

One command can have several flags, and each flag several values. All take effect
together, from the block after the one with the change. peer chain show lists the current
values of --set. The thresholds follow the numbers of orderers and administrators.

A change of the orderers is refused unless a quorum of the next ones run and reach each
other. peer chain submit tests that again. If older peers cannot tell, both commands warn.

--ordering bft switches a network from Raft, or from one orderer, to BFT. No peer restarts,
and there is no way back. Peers with older software cannot read later blocks, so the command
refuses while such a member runs, and names it. A change from one orderer to several
includes the switch, unless you give --ordering raft.

With --set write_access=list only the keys of --add-writer may send transactions. The first
change of the writers is also refused while a member runs software that is too old.

A change of the administrators needs the signatures of enough of the next ones too, and of
each new one, which proves that their keys exist. A key file in --add-administrator signs
at once.`,
		Example: `  peer chain propose --admit 12D3KooW… --key alice-administrator.key --submit
  peer chain propose --admit-file peers.txt --set admission=list --file members.pem
  peer chain propose --add-writer-file writers.txt --set write_access=list
  peer chain propose --remove-writer 12D3KooW… --key alice-administrator.key --submit
  peer chain propose --set max_tx_bytes=1MiB,max_block_txs=5000
  peer chain propose --set skipping=none,max_block_gas=30000000,min_block_interval=5s
  peer chain propose --add-administrator new.key --remove-administrator 12D3KooW…
  peer chain propose --ordering bft --key alice-administrator.key --submit
  peer chain propose --remove 12D3KooW… --submit --dir .testnet`,
		Args: cobra.NoArgs,
	}
	p := &proposal{at: targetFlags(cmd), steps: addStepFlags(cmd)}
	cmd.Flags().Var(cli.Path(&p.file), "file", "file to write; it must not exist yet; none: change-N.pem, where N is the number of the new rules")
	administratorKeyFlag(cmd, &p.keyPaths)
	cmd.Flags().BoolVar(&p.submit, "submit", false, "submit the change, if it has enough signatures; for a testnet, --key is then its administrator's key")
	switchFlag(cmd, &p.ordering)
	p.addFlags(cmd)
	p.addForceFlag(cmd)
	cmd.RunE = p.run
	return cmd
}

func (p *proposal) run(cmd *cobra.Command, _ []string) error {
	steps, err := p.steps.steps(cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	if len(steps) == 0 && p.ordering != change.BFT {
		return cli.Usagef("nothing to change: want --admit, --remove, --set or another flag that describes the change")
	}
	keys, err := p.keys(cmd)
	if err != nil {
		return err
	}
	client, current, err := dialForRules(cmd, p.at)
	if err != nil {
		return err
	}
	defer client.Close()
	if !current.Amendable() {
		return cli.Refused(fmt.Errorf("the rules of network %s cannot change, since its genesis names no administrators: upgrade it first with peer chain upgrade", current.ChainID))
	}
	if steps, err = orderingOf(p.ordering).Apply(current, steps, cmd.ErrOrStderr()); err != nil {
		return err
	}
	c := change.New(current.Rules, change.WithThresholds(steps, current.Rules))
	if err := p.checkMembers(cmd.Context(), client, current, c); err != nil {
		return err
	}
	if err := c.Check(cmd.Context(), client, current); err != nil {
		return err
	}
	if err := c.WarnOfCertifiers(cmd.Context(), client, current, versionCertificates, cmd.ErrOrStderr()); err != nil {
		return err
	}
	if err := c.SignWith(append(keys, p.steps.newKeys...), current.Rules); err != nil {
		return err
	}
	return p.finish(cmd, client, newChangeResult(c, current))
}

// dialForRules connects to a node, and fetches its current rules. Unless there is an error, the caller closes the client.
func dialForRules(cmd *cobra.Command, at *target) (*api.Client, change.Current, error) {
	client, err := at.dial()
	if err != nil {
		return nil, change.Current{}, err
	}
	current, err := change.Fetch(cmd.Context(), client)
	if err != nil {
		client.Close()
	}
	return client, current, err
}

// keys returns the keys of --key, or with --submit the key of a testnet's administrator.
func (p *proposal) keys(cmd *cobra.Command) ([]change.Key, error) {
	given := cmd.Flags().Changed
	if len(p.keyPaths) == 0 && p.submit {
		if !given("dir") && !given("peer") {
			return nil, cli.Usagef("--submit without --key: name the key file of an administrator, or write the change into a file without --submit")
		}
		p.keyPaths = []string{filepath.Join(*p.at.dir, local.AdministratorKey)}
	}
	return loadKeys(p.keyPaths)
}

// finish submits the change, or writes it into a file, and prints the result. A change that only lacks proof of the next administrators'
// keys gets no file unless --file is given, so that the command can be corrected and repeated.
func (p *proposal) finish(cmd *cobra.Command, client *api.Client, r *changeResult) error {
	submit := p.submit && r.missing() <= 0
	if !submit { // a submission has this check as its last step
		if err := r.change.CheckConnections(cmd.Context(), client, r.current, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	if p.file != "" || !submit {
		r.File = cmp.Or(p.file, fmt.Sprintf("change-%d.pem", r.Rules+1))
		err := r.change.Create(r.File)
		if errors.Is(err, fs.ErrExist) {
			err = cli.Refused(fmt.Errorf("%s exists already, and was not changed: to sign the change in it use peer chain sign %s, and to write another one use --file", r.File, cli.ShellQuoted(r.File)))
		}
		if err != nil {
			return err
		}
	}
	if submit {
		return p.commit(cmd, client, r)
	}
	r.suggestNext()
	if err := p.out.Print(cmd, r, r.table); err != nil || !p.submit {
		return err
	}
	return r.errIncomplete()
}
