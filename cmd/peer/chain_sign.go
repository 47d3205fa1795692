package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/change"
)

// changeSigning has the flags of peer chain sign.
type changeSigning struct {
	at          *target
	genesisPath string   // genesis file of the network, if no node is asked
	keyPaths    []string // empty: only print the change
	out         *cli.Output
}

func chainSignCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sign FILE…",
		Short: "Show a change of the rules, and sign it as an administrator",
		Long: `Show a change that peer chain propose has written, and sign it with --key. What the command
shows is what it signs. Without --key it only shows the change: read it before you sign.
An administrator that the change adds signs too, which proves that the key exists.

If there are several files, they must be copies of one change. The command adds all their
signatures to the first file. So administrators can sign copies at the same time.

The command asks a peer whether the change still applies, and whose signatures are
missing. On a machine without a connection to a peer, use --genesis with a copy of the
network's genesis.json.

If --key names a public key, or a key with a passphrase, ssh-agent signs.`,
		Example: `  peer chain sign change-1.pem
  peer chain sign change-1.pem --key alice-administrator.key
  peer chain sign change-1.pem --key alice-administrator.key --genesis genesis.json
  peer chain sign change-1.pem --key ~/.ssh/id_ed25519.pub
  peer chain sign change-1.pem from-bob.pem`,
		Args: cobra.MinimumNArgs(1),
	}
	s := &changeSigning{at: targetFlags(cmd)}
	administratorKeyFlag(cmd, &s.keyPaths)
	cmd.Flags().Var(cli.Path(&s.genesisPath), "genesis", "genesis file of the network, for signing without a peer")
	s.out = cli.OutputFlag(cmd)
	cmd.RunE = s.run
	return cmd
}

func (s *changeSigning) run(cmd *cobra.Command, files []string) error {
	for _, name := range []string{"api", "dir", "peer", "home"} {
		if s.genesisPath != "" && cmd.Flags().Changed(name) {
			return cli.Usagef("--%s with --genesis %s: use only one of them", name, s.genesisPath)
		}
	}
	c, err := change.Read(files, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	current, err := s.rules(cmd, c)
	if err != nil {
		return err
	}
	keys, err := loadKeys(s.keyPaths)
	if err != nil {
		return err
	}
	if err := c.SignWith(keys, current.Rules); err != nil {
		return err
	}
	if len(keys) > 0 || len(files) > 1 {
		if err := c.Replace(files[0]); err != nil {
			return err
		}
	}
	r := newChangeResult(c, current)
	r.File = files[0]
	r.suggestNext()
	return s.out.Print(cmd, r, r.table)
}

// rules returns the rules that the change replaces. It returns an error if the change does not apply to them. Without a node, only
// the rules of the genesis are known, so the result may have no rules.
func (s *changeSigning) rules(cmd *cobra.Command, c *change.File) (change.Current, error) {
	if s.genesisPath != "" {
		g, err := loadGenesis(s.genesisPath)
		if err != nil {
			return change.Current{}, err
		}
		return c.CheckOffline(change.Current{Rules: chain.FromGenesis(g), ChainID: g.ChainID}, s.genesisPath)
	}
	client, current, err := dialForRules(cmd, s.at)
	if cli.ExitCode(err) == cli.ExitUnreachable {
		err = fmt.Errorf("%w; to sign without a node, use --genesis", err)
	}
	if err != nil {
		return current, err
	}
	defer client.Close()

	if err := c.Check(cmd.Context(), client, current); err != nil {
		return current, err
	}
	return current, c.WarnOfCertifiers(cmd.Context(), client, current, versionCertificates, cmd.ErrOrStderr())
}

// changeSubmission has the flags of peer chain submit.
type changeSubmission struct {
	at *target
	submitFlags
}

func chainSubmitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "submit FILE…",
		Short: "Submit a signed change of the rules, and wait until a block has it",
		Long: `Submit a change that enough administrators have signed, wait until a block has it, and show
the height from which the new rules apply. If there are several files, they must be copies
of one change, and the signatures of all count. It does no harm to submit a change twice.
A switch to BFT is refused while a member runs software that is too old, as by propose.`,
		Example: `  peer chain submit change-1.pem
  peer chain submit change-1.pem from-bob.pem from-carol.pem`,
		Args: cobra.MinimumNArgs(1),
	}
	s := &changeSubmission{at: targetFlags(cmd)}
	s.addFlags(cmd)
	s.addForceFlag(cmd)
	cmd.RunE = s.run
	return cmd
}

func (s *changeSubmission) run(cmd *cobra.Command, files []string) error {
	c, err := change.Read(files, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	client, current, err := dialForRules(cmd, s.at)
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Network == current.Network && c.Change.Rules < current.Number {
		height, err := c.CommittedAt(cmd.Context(), client)
		if err != nil {
			return err
		}
		if height > 0 {
			r := newChangeResult(c, change.Current{ChainID: current.ChainID})
			r.Height, r.From = height, height+1
			return s.out.Print(cmd, r, r.table)
		}
	}
	if err := c.Check(cmd.Context(), client, current); err != nil {
		return err
	}
	if err := c.WarnOfCertifiers(cmd.Context(), client, current, versionCertificates, cmd.ErrOrStderr()); err != nil {
		return err
	}

	r := newChangeResult(c, current)
	if r.missing() > 0 {
		r.File = files[0]
	}
	return s.commit(cmd, client, r)
}
