package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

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
	"grapevine/testnet/traffic"
)

// keyFlag adds the flag --key, whose default can be set by an environment variable.
func keyFlag(cmd *cobra.Command) *string {
	path := "client.key"
	cmd.Flags().Var(cli.Path(&path), "key", "file with the signing key, created on first use, or with the public key of one in ssh-agent (GRAPEVINE_KEY)")
	cli.DefaultFrom(cmd, "key", "GRAPEVINE_KEY")
	return &path
}

// clientKey signs a client's transactions, with a private key or through the user's ssh-agent.
type clientKey struct {
	path    string
	private sig.Key         // zero if the agent signs
	agent   *sshagent.Agent // nil: there is a private key
}

// loadClientKey reads the key of --key. If the file does not exist, it creates a key and says so, since the path may be
// mistyped. It creates none for a network with a list of writers, which cannot have a new key, nor under the name of a public key.
func loadClientKey(cmd *cobra.Command, path string, hasWriters func() bool) (clientKey, error) {
	_, err := os.Stat(path)
	isMissing := errors.Is(err, fs.ErrNotExist)
	if isMissing && hasWriters() {
		return clientKey{}, errkind.Refusedf("the key file %s does not exist, and a new key is not a writer in this network: "+
			"name a writer's key file with --key%s", path, testnetKeyHint(cmd))
	}
	if isMissing && filepath.Ext(path) == ".pub" {
		return clientKey{}, cli.NotFound(fmt.Errorf("the public key %s does not exist: check the name of the file", path))
	}

	key, err := sig.LoadOrCreateKey(path)
	if noSecret, needsAgent := errors.AsType[*keytext.NoSecret](err); needsAgent {
		return clientKeyInAgent(cmd.Context(), path, noSecret.Public)
	}
	if err == nil && isMissing {
		fmt.Fprintf(cmd.ErrOrStderr(), "created a new key in %s: the sender is %s\n", path, genesis.PeerID(key.Public()))
	}
	return clientKey{path: path, private: key}, err
}

// agentTimeout is how long a command waits for an answer of the user's agent, which may ask for a confirmation.
const agentTimeout = time.Minute

func clientKeyInAgent(ctx context.Context, path string, public block.PublicKey) (clientKey, error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	agent, err := sshagent.OfUser(ctx, public)
	if err != nil {
		return clientKey{}, fmt.Errorf("key %s is a public key or has a passphrase, so ssh-agent must sign: %w", path, err)
	}

	agent.Timeout = agentTimeout
	return clientKey{path: path, agent: agent}, nil
}

// sign returns a transaction for each line, in the network and with the expiry of a signer that has no key.
func (k clientKey) sign(ctx context.Context, network traffic.Signer, lines []traffic.Line) ([]*block.Tx, error) {
	var failure error // of the last signature, whose transaction is then discarded
	network.Key = k.private
	if k.agent != nil {
		network.Key = sig.Key(signer.External(k.agent.Public, func(message []byte) (signature block.Signature) {
			signature, failure = k.agent.SignContext(ctx, message)
			return signature
		}))
	}

	txs := make([]*block.Tx, len(lines))
	for i, line := range lines {
		txs[i] = network.Sign(line.Payload)
		switch {
		case failure != nil && ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case failure != nil:
			return nil, fmt.Errorf("signing line %d with the key %s: %w", max(line.Number, 1), k.path, failure)
		}
	}
	return txs, nil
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
