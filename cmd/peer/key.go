package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/text/keytext"
)

func keyCommand() *cobra.Command {
	return cli.Group("key", "Create a peer's identity, or an administrator's key", "  peer key new --home bob", keyNewCommand(), keyShowCommand(), keyExportCommand())
}

// keyResult is the output of peer key new and peer key show.
type keyResult struct {
	Home   string `json:"home"`
	PeerID string `json:"peer_id"`
	Hex    string `json:"hex"`            // the same key, as blocks show a sender
	File   string `json:"file,omitempty"` // of --file
}

func newKeyResult(home, file string, key block.PublicKey) keyResult {
	return keyResult{Home: home, File: file, PeerID: genesis.PeerID(key), Hex: key.String()}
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
propose --add-administrator. Such a key can also sign transactions, as a writer.

If DIR has an identity already, or FILE exists, the command does not change it. It then
fails, and the error message has the ID.`,
		Example: `  peer key new --home bob
  peer key new --home bob -o json | jq -r .peer_id
  peer key new --file bob-administrator.key`,
		Args: cobra.NoArgs,
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&file), "file", "file to create with the key of an administrator or a writer")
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
			c := newKeyResult("", file, key.Public())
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
		c := newKeyResult(home, "", key.Public())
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
		Use:   "show --home DIR | --file FILE | KEY",
		Short: "Print a public key as a peer ID and in hexadecimal digits",
		Long: `Print the public key of a peer's identity, of a key file, or of the argument, in both its
spellings: the peer ID, and the hexadecimal digits by which blocks show a sender. Every
command accepts both. A key file may be private or public, in PEM or OpenSSH form too.

Only the peer ID goes to the standard output, so that scripts can use it. The other
spelling goes to the standard error. With -o json the output has both.`,
		Example: `  peer key show --home bob
  peer key show --file ~/.ssh/id_ed25519.pub
  peer key show --file client.key -o json | jq -r .hex
  peer key show d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a`,
		Args: cobra.MaximumNArgs(1),
	}
	homeFlag(cmd, &home)
	cmd.Flags().Var(cli.Path(&file), "file", "key file of a peer, a client or an administrator")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := shownKey(cmd, home, file, args)
		if err != nil {
			return err
		}
		err = out.Print(cmd, c, func(w io.Writer) { fmt.Fprintln(w, c.PeerID) })
		if !out.IsJSON() {
			fmt.Fprintln(cmd.ErrOrStderr(), c.Hex)
		}
		return err
	}
	return cmd
}

// shownKey returns the key that the flags or the argument of peer key show name.
func shownKey(cmd *cobra.Command, home, file string, args []string) (keyResult, error) {
	path, hasHome := file, cmd.Flags().Changed("home")
	switch {
	case file != "" && hasHome:
		return keyResult{}, cli.Usagef("--home and --file: name the key in one way")
	case len(args) > 0 && (file != "" || hasHome):
		return keyResult{}, cli.Usagef("an argument with --home or --file: name the key in one way")
	case len(args) > 0:
		key, err := genesis.ParsePublicKey(args[0])
		if err != nil {
			return keyResult{}, cli.Usagef("%w; for a key file use --file", err)
		}
		return newKeyResult("", "", key), change.CheckKeys("the argument", args[:1], cmd.ErrOrStderr())
	case file != "":
		home = ""
	default:
		if err := checkHome(home); err != nil {
			return keyResult{}, err
		}
		path = filepath.Join(home, keyFile)
	}
	key, err := loadKey(path)
	if noSecret, ok := errors.AsType[*keytext.NoSecret](err); ok {
		return newKeyResult(home, file, noSecret.Public), nil
	}
	if err != nil {
		return keyResult{}, err
	}
	return newKeyResult(home, file, key.Public()), nil
}

// publicKeys returns the value of a flag that lists public keys. It stores every valid key as its peer ID, and other items unchanged.
func publicKeys(to *[]string) cli.Value { return &publicKeysValue{Value: cli.List(to), to: to} }

// senderKeys is publicKeys for a flag that only selects senders, which blocks show in hexadecimal digits. It causes no warning.
func senderKeys(to *[]string) cli.Value {
	return &publicKeysValue{Value: cli.List(to), to: to, quiet: true}
}

type publicKeysValue struct {
	cli.Value
	to      *[]string
	written []string // the items that have become peer IDs, as they were given
	quiet   bool
	hasGap  bool // an item was empty
}

func (v *publicKeysValue) Set(text string) error {
	convert := func(item string) string {
		id := asPeerID(item)
		if id != item {
			v.written = append(v.written, item)
		}
		return id
	}
	if keytext.IsSSH(text) { // its comment may have commas
		text = convert(text)
	}
	isEmpty := func(item string) bool { return strings.TrimSpace(item) == "" }
	v.hasGap = v.hasGap || slices.ContainsFunc(strings.Split(text, ","), isEmpty)

	err := v.Value.Set(text)
	for i, item := range *v.to {
		(*v.to)[i] = convert(item)
	}
	return err
}

// screen warns of doubtful items, and returns an error for a private key.
func (v *publicKeysValue) screen(flag string, warnings io.Writer) error {
	if v.hasGap && len(*v.to) > 0 { // no error, since scripts often end a list with a comma
		fmt.Fprintf(warnings, "warning: %s has an empty item, which is ignored: check that all variables are set\n", flag)
	}
	if v.quiet {
		warnings = io.Discard
	}
	return change.CheckKeys(flag, v.written, warnings)
}

// screeningKeys makes a command and its subcommands check first that no flag with public keys has a private one. It is applied to the
// root, so that no command can have such a flag without the check.
func screeningKeys(cmd *cobra.Command) *cobra.Command {
	for _, sub := range cmd.Commands() {
		screeningKeys(sub)
	}
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
			cmd.Flags().Visit(func(f *pflag.Flag) {
				if v, ok := f.Value.(*publicKeysValue); ok && err == nil {
					err = v.screen("--"+f.Name, cmd.ErrOrStderr())
				}
			})
			if err != nil {
				return err
			}
			return run(cmd, args)
		}
	}
	return cmd
}

// asPeerID returns the peer ID of a public key in another form, and any other text unchanged.
func asPeerID(text string) string {
	if key, err := genesis.ParsePublicKey(text); err == nil {
		return genesis.PeerID(key)
	}
	return text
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
