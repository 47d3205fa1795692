package main

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/admin/change"
	"grapevine/node"
)

// chainUpgrade has the flags of peer chain upgrade.
type chainUpgrade struct {
	at       *target
	network  networkDefinition // only the administrators
	keyPaths []string
	submitFlags
}

func chainUpgradeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade --key HOME/identity.key",
		Short: "Give an older network administrators, who can change its rules",
		Long: `Upgrade a network whose genesis names no administrators: earlier releases have made such
networks, and --fixed-rules makes them. The network continues with the same blocks, peers and
genesis. From the next block on, the administrators can change its rules.

The key of the orderer signs the upgrade. Unless --administrator names others, the command
creates the key of an administrator beside the orderer's home. An ID does not prove that its key
exists, and a wrong one could never be corrected: name key files, or confirm the IDs with
--confirm-administrators.

Peers with older software cannot read later blocks. They stay at their height, and continue when
their software has been updated. So the command refuses while a member runs older
software, and names it. --force upgrades nevertheless.`,
		Example: `  peer chain upgrade --key alice/identity.key
  peer chain upgrade --key alice/identity.key --administrator 12D3KooW…,12D3KooW…,12D3KooW… --confirm-administrators`,
		Args: cobra.NoArgs,
	}
	u := &chainUpgrade{at: targetFlags(cmd)}
	cmd.Flags().Var(cli.Paths(&u.keyPaths), "key", "key file of the orderer, identity.key in its home")
	cmd.Flags().Var(publicKeys(&u.network.administrators), "administrator", "administrators, as IDs, key files, or files with IDs; none: create a key")
	cmd.Flags().Var(cli.Count(&u.network.threshold, 0, block.MaxSigners), "administrator-threshold", "how many administrators must sign a change; 0: just over half of them")
	cmd.Flags().BoolVar(&u.force, "force", false, "upgrade although members have older software")
	u.addFlags(cmd)
	cmd.RunE = u.run
	return cmd
}

func (u *chainUpgrade) run(cmd *cobra.Command, _ []string) error {
	if err := refuseEmpty(cmd, "administrator"); err != nil {
		return err
	}
	if len(u.keyPaths) == 0 {
		return cli.Usagef("--key is missing: name the orderer's key, identity.key in its home")
	}
	keys, err := loadKeys(u.keyPaths)
	if err != nil {
		return err
	}
	client, current, err := dialForRules(cmd, u.at)
	if err != nil {
		return err
	}
	defer client.Close()
	if current.Amendable() {
		return cli.Refused(fmt.Errorf("network %s has administrators already: they change its rules with peer chain propose", current.ChainID))
	}
	if err := change.CheckUpgrade(cmd.Context(), client, node.VersionUpgrade, u.force); err != nil {
		return err
	}
	created, err := u.network.findAdministrators(cmd.ErrOrStderr(), filepath.Dir(u.keyPaths[0]))
	if err != nil {
		return err
	}
	c := change.New(current.Rules, change.UpgradeSteps(u.network.administration(), current.Rules))
	if err := c.SignWith(append(keys, u.network.administratorKeys...), current.Rules); err != nil {
		return err
	}
	if _, err := current.Amend(c.ByAdministrators(current.Rules)); err != nil {
		return cli.Refused(err)
	}
	if created != nil { // before the upgrade, so that no network exists whose administrator's key is lost
		if err := created.create(); err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "the key of the administrator is in %s: keep it outside of any peer's home, and a copy elsewhere\n", created.path)
	}
	return u.commit(cmd, client, newChangeResult(c, current))
}
