package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/testnet/local"
)

// target has the flags that select the node to which a command connects.
type target struct {
	cmd         *cobra.Command
	addr        *string // address of the node's API
	home        string  // directory of the node
	dir         *string // directory of a testnet
	credentials *credentials
	peer        string // a peer of this testnet: see network.peer
	needsHome   bool   // the command must use the peer of GRAPEVINE_HOME, and no other
}

// targetFlags adds the flags that select a node: --api, --home, or --dir and --peer.
func targetFlags(cmd *cobra.Command) *target {
	t := &target{cmd: cmd, peer: "0", addr: apiFlag(cmd), dir: dirFlag(cmd), credentials: credentialFlags(cmd)}
	cmd.Flags().Lookup("dir").Usage = "connect to a peer of the testnet in this directory, instead of --api"
	t.addPeerFlag()
	homeFlag(cmd, &t.home)
	cmd.Flags().Lookup("home").Usage = "connect to the peer with this home directory, instead of --api (GRAPEVINE_HOME)"
	return t
}

func (t *target) addPeerFlag() {
	t.cmd.Flags().Var(peerValue{&t.peer}, "peer", "peer of the testnet: a number from 0, a name such as peer-0, or leader")
}

// peerValue is the value of --peer. It refuses a peer that no testnet can have.
type peerValue struct{ to *string }

func (v peerValue) String() string { return *v.to }
func (v peerValue) Type() string   { return "peer" }

func (v peerValue) Set(text string) error {
	i, isNumbered := peerNumber(text)
	isPossible := text == leaderName || isNumbered && i >= 0 && i < local.MaxPeers
	if !isPossible {
		return fmt.Errorf("want a number from 0 to %d, a name such as peer-0, or leader", local.MaxPeers-1)
	}
	*v.to = text
	return nil
}

// dial returns a client of the node.
func (t *target) dial() (*api.Client, error) {
	given := t.cmd.Flags().Changed
	if given("home") || t.needsHome {
		return t.dialHome()
	}
	if t.prefersHome() {
		return t.dialHomeOrDefault()
	}
	if !given("dir") && !given("peer") {
		return t.credentials.dial(*t.addr)
	}
	if given("api") {
		return nil, cli.Usagef("--api %s and a testnet's peer: select the node in one way", api.Dial(*t.addr).Addr())
	}
	n, err := local.Open(*t.dir)
	if err != nil {
		return nil, testnetError(err)
	}
	i, err := findTestnetPeer(t.cmd.Context(), *t.dir, t.peer)
	if err != nil {
		return nil, err
	}
	p := n.Peers[i]
	if running, err := p.Process.Running(); err == nil && !running {
		return nil, cli.Unreachable(t.downError(n, p))
	}
	if p.Paused() {
		return nil, cli.Unreachable(fmt.Errorf("%s is paused: resume it with peer testnet resume %d --dir %s", p.Name(), i, cli.ShellQuoted(*t.dir)))
	}
	*t.addr = p.API
	return t.credentials.dial(p.API)
}

// withClient returns a command's RunE that calls run with a client of the node.
func (t *target) withClient(run func(*cobra.Command, []string, *api.Client) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		client, err := t.dial()
		if err != nil {
			return err
		}
		defer client.Close()
		return run(cmd, args, client)
	}
}

// downError returns the error for a testnet's peer that is down. The error names the command that starts the peer, or
// the command that starts the testnet if all peers are down.
func (t *target) downError(n *local.Network, p local.Peer) error {
	dir := cli.ShellQuoted(*t.dir)
	for _, other := range n.Peers {
		if running, err := other.Process.Running(); err == nil && running {
			return fmt.Errorf("%s of the testnet in %s is down: start it with peer testnet start %d --dir %s", p.Name(), *t.dir, p.Index, dir)
		}
	}
	return fmt.Errorf("the testnet in %s is down: start it with peer testnet up --dir %s", *t.dir, dir)
}

// apiFlag adds the flag --api, whose default can be set by an environment variable.
func apiFlag(cmd *cobra.Command) *string {
	addr := defaultAddrs()[0]
	cmd.Flags().StringVar(&addr, "api", addr, "address of the peer's API (GRAPEVINE_API)")
	hidePassword(cmd, addr)
	return &addr
}

// hidePassword keeps the password in the default of --api out of the command's help.
func hidePassword(cmd *cobra.Command, addr string) {
	if strings.Contains(addr, "@") {
		cmd.Flags().Lookup("api").DefValue = api.Dial(addr).Addr()
	}
}
