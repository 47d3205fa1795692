package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/internal/machine/signer"
	"grapevine/internal/machine/sshagent"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/keytext"
	"grapevine/testnet/local"
)

// keyFlag adds the flag --key, whose default can be set by an environment variable.
func keyFlag(cmd *cobra.Command) *string {
	path := "client.key"
	cmd.Flags().Var(cli.Path(&path), "key", "file with the signing key, created on first use, or with the public key of one in ssh-agent (GRAPEVINE_KEY)")
	cli.DefaultFrom(cmd, "key", "GRAPEVINE_KEY")
	return &path
}

// loadClientKey reads the key of --key. If the file does not exist, it creates a key and says so, since the path may be
// mistyped. It creates none for a network with a list of writers, which cannot have a new key.
func loadClientKey(cmd *cobra.Command, path string, hasWriters func() bool) (sig.Key, error) {
	_, err := os.Stat(path)
	isMissing := errors.Is(err, fs.ErrNotExist)
	if isMissing && hasWriters() {
		return sig.Key{}, errkind.Refusedf("the key file %s does not exist, and a new key is not a writer in this network: "+
			"name a writer's key file with --key%s", path, testnetKeyHint(cmd))
	}

	key, err := sig.LoadOrCreateKey(path)
	if noSecret, needsAgent := errors.AsType[*keytext.NoSecret](err); needsAgent {
		return clientKeyInAgent(cmd, path, noSecret.Public)
	}
	if err == nil && isMissing {
		fmt.Fprintf(cmd.ErrOrStderr(), "created a new key in %s: the sender is %s\n", path, genesis.PeerID(key.Public()))
	}
	return key, err
}

// clientKeyInAgent returns a key that signs through the user's ssh-agent. A signature that fails ends the process.
func clientKeyInAgent(cmd *cobra.Command, path string, public block.PublicKey) (sig.Key, error) {
	agent, err := sshagent.OfUser(public)
	if err != nil {
		return sig.Key{}, fmt.Errorf("key %s is a public key or has a passphrase, so ssh-agent must sign: %w", path, err)
	}

	return sig.Key(signer.External(public, func(message []byte) block.Signature {
		signature, err := agent.Sign(message)
		if err != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s: key %s: %v; transactions that it has signed before may be committed\n", cmd.CommandPath(), path, err)
			os.Exit(cli.ExitFailed)
		}
		return signature
	})), nil
}

// testnetKeyHint returns the end of a sentence that names a writer's key, if a command connects to a testnet's peer.
func testnetKeyHint(cmd *cobra.Command) string {
	if !cmd.Flags().Changed("dir") && !cmd.Flags().Changed("peer") {
		return ""
	}
	n, err := local.Open(cmd.Flags().Lookup("dir").Value.String())
	if err != nil {
		return ""
	}
	return ", such as the testnet's " + cli.ShellQuoted(n.KeyPath())
}

// listsWriters reports whether only listed keys may write in a node's network. It returns false if the node does not tell.
func listsWriters(ctx context.Context, node *apicall.Node) bool {
	got, _ := apicall.Call(ctx, node, node.RPC.GetRules, &apipb.GetRulesRequest{})
	return got.GetRules().GetWriteAccess() == "list"
}
