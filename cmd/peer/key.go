package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/newhome"
)

func keyCommand() *cobra.Command {
	return cli.Group("key", "Create a peer's identity, or an administrator's key", "  peer key new --home bob", keyNewCommand(), keyShowCommand())
}

// keyResult is the output of peer key new and peer key show.
type keyResult struct {
	Home   string `json:"home"`
	PeerID string `json:"peer_id"`
	File   string `json:"file,omitempty"` // of --file
}

func keyNewCommand() *cobra.Command {
	var home, file string
	cmd := &cobra.Command{
		Use:   "new --home DIR | --file FILE",
		Short: "Create a peer's identity or an administrator's key, and print its ID",
		Long: `Create a peer's identity, and print the peer ID. The identity is the private key in
DIR/identity.key, which must remain secret; the peer ID is public.

To create a network that admits only certain peers, peer init --admit needs their peer
IDs. With the genesis file of this network, peer init --genesis then completes the home of
each peer.

With --file the command creates the key of an administrator, who signs changes of a
network's rules: see peer chain. Its ID is for peer init --administrator, or for peer chain
propose --add-administrator.

If DIR has an identity already, or FILE exists, the command does not change it. It then
fails, and the error message has the ID.`,
		Example: `  peer key new --home bob
  peer key new --home bob -o json | jq -r .peer_id
  peer key new --file bob-administrator.key`,
		Args: cobra.NoArgs,
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&file), "file", "file to create with the key of an administrator")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if file != "" {
			if cmd.Flags().Changed("home") {
				return cli.Usagef("--home and --file: use --home for the identity of a peer, or --file for the key of an administrator")
			}
			key, err := newKeyFile(file)
			if err != nil {
				return err
			}
			c := keyResult{PeerID: genesis.PeerID(key.Public()), File: file}
			return out.Print(cmd, c, func(w io.Writer) {
				fmt.Fprintf(w, "file\t%s\nID\t%s\nnote\tKeep a copy: a lost key cannot be created again.\n", c.File, c.PeerID)
			})
		}
		if err := checkHome(home); err != nil {
			return err
		}
		key, err := newhome.CreateIdentity(home)
		if err != nil {
			return err
		}
		c := keyResult{Home: home, PeerID: genesis.PeerID(key.Public())}
		return out.Print(cmd, c, func(w io.Writer) {
			fmt.Fprintf(w, "home\t%s\npeer ID\t%s\n", c.Home, c.PeerID)
			fmt.Fprintf(w, "next\tpeer init --home %s --genesis FILE\n", cli.ShellQuoted(home))
		})
	}
	return cmd
}

func keyShowCommand() *cobra.Command {
	var home, file string
	cmd := &cobra.Command{
		Use:   "show --home DIR | --file FILE",
		Short: "Print the ID of a peer's identity, or of a key file",
		Example: `  peer key show --home bob
  peer key show --file mynet/peer-4.key -o json | jq -r .peer_id`,
		Args: cobra.NoArgs,
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&file), "file", "key file, of a peer or an administrator")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, path := keyResult{File: file}, file
		switch {
		case file != "" && cmd.Flags().Changed("home"):
			return cli.Usagef("--home and --file: name the key in one way")
		case file == "":
			if err := checkHome(home); err != nil {
				return err
			}
			c.Home, path = home, filepath.Join(home, keyFile)
		}
		key, err := loadKey(path)
		if err != nil {
			return err
		}
		c.PeerID = genesis.PeerID(key.Public())
		return out.Print(cmd, c, func(w io.Writer) { fmt.Fprintln(w, c.PeerID) })
	}
	return cmd
}

// newKeyFile creates a key, and writes it into a new file.
func newKeyFile(path string) (sig.Key, error) {
	key := sig.Generate()
	err := sig.CreateKey(path, key)
	if !errors.Is(err, fs.ErrExist) {
		return key, err
	}
	existing, err := sig.LoadKey(path)
	if err != nil {
		return sig.Key{}, cli.Refused(fmt.Errorf("%s exists already, and was not changed: name another file", path))
	}
	return sig.Key{}, cli.Refused(fmt.Errorf("%s exists already, and was not changed: it has the key with the ID %s", path, genesis.PeerID(existing.Public())))
}
