package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homelock"
	"grapevine/internal/text/errkind"
)

// correct runs peer init for a home that is complete already. It returns refusal if there is nothing to correct, or if
// it is too late for that.
func (in *initialization) correct(cmd *cobra.Command, refusal error) error {
	networkFlags := append([]string{"genesis", "chain-id", "app-genesis"}, newNetworkFlags...)
	namesNetwork := slices.ContainsFunc(networkFlags, cmd.Flags().Changed)
	home := newhome.FindUnused(in.home)
	if home == nil && namesNetwork {
		identity := cli.ShellQuoted(filepath.Join(in.home, keyFile))
		return fmt.Errorf("%w. To keep the peer's ID in another network, give the new directory --key %s", refusal, identity)
	}
	if home == nil || in.keyPath != "" {
		return refusal
	}
	if homelock.IsHeld(in.home) { // a peer that waits for its agent has written nothing yet
		return errkind.Refusedf("the peer of %s is running, and nothing was changed: stop it first", in.home)
	}

	config, kept, err := in.correctedConfig(cmd.Flags())
	if err != nil {
		return err
	}
	g, administrator, err := in.define(cmd.ErrOrStderr(), home.Key)
	if err != nil {
		return err
	}

	isSameNetwork := g.ID() == home.Genesis.ID()
	mayHaveFounded := home.Genesis.Produces(home.Key.Public()) && len(home.Genesis.Administrators.Keys) > 0
	switch {
	case isSameNetwork && config == nil:
		return refusal
	case !isSameNetwork && !namesNetwork: // a bare command must not turn a member into the founder of another network
		return fmt.Errorf("%w. To correct this home, also give --genesis, or --chain-id for a new network", refusal)
	case administrator != nil && !administrator.existed && mayHaveFounded:
		return fmt.Errorf("%w. To define its network again, give --administrator, since there is no %s", refusal, administrator.path)
	}

	cli.MustCleanUp() // all input is read, and the files belong together
	if administrator != nil {
		if err := administrator.create(); err != nil {
			return err
		}
	}
	if config != nil {
		if err := home.ReplaceConfig(config); err != nil {
			return fmt.Errorf("correcting the settings: %w", err)
		}
	}
	if !isSameNetwork {
		if err := home.ReplaceNetwork(g, in.network.app.bytes()); err != nil {
			return fmt.Errorf("replacing the genesis: %w", err)
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "the genesis %s is replaced: all peers need the same new file\n", home.Genesis.ID().Short())
		for _, loss := range lostRules(home.Genesis, g) {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: unlike the replaced genesis, the new one %s: a corrected command needs all flags of the network\n", loss)
		}
	}
	if len(kept) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s keeps these earlier settings: %s\n", configFile, strings.Join(kept, ", "))
	}
	return in.report(cmd, home.Key, g, administrator)
}

// lostRules describes what a corrected genesis lacks, probably because a flag was not repeated.
func lostRules(before, after *genesis.Genesis) (losses []string) {
	old, next := chain.FromGenesis(before), chain.FromGenesis(after)
	if old.Permissioned && !next.Permissioned {
		losses = append(losses, "admits every peer")
	}
	if len(before.Writers) > 0 && len(after.Writers) == 0 {
		losses = append(losses, "lets every key write")
	}
	if len(old.Orderers) > 1 && len(next.Orderers) == 1 {
		losses = append(losses, "has only one orderer")
	}
	if before.AppGenesis != "" && after.AppGenesis == "" {
		losses = append(losses, "names no genesis of an application")
	}
	return losses
}

// correctedConfig completes the settings from the home's config.toml. It returns the new content of that file, or nil if
// the flags change nothing, and the keys in the file that no flag has repeated.
func (in *initialization) correctedConfig(flags *pflag.FlagSet) (config []byte, kept []string, err error) {
	path := filepath.Join(in.home, configFile)
	stored, err := defaultSettings().loadFile(path)
	if err != nil {
		return nil, nil, err
	}
	if err := in.settings.load(flags, path); err != nil {
		return nil, nil, err
	}
	for _, row := range stored {
		isPreset := row.key == snapshotIntervalKey && row.value.String() == newSnapshotInterval.String()
		if !flags.Changed(row.flag()) && !isPreset {
			kept = append(kept, row.key)
		}
	}

	defaults := defaultSettings().table()
	before := writeConfig(defaults, stored)
	after := writeConfig(defaults, slices.Concat(in.settings.changed(flags), stored))
	if bytes.Equal(before, after) {
		return nil, kept, nil
	}

	file, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	if !bytes.Equal(file, before) { // its comments would be lost
		return nil, nil, errkind.Refusedf("%s has been edited, and nothing was changed: correct the settings there, and leave their flags out", path)
	}
	return after, kept, nil
}
