package main

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/text/actionlog"
)

// peerArguments checks the form of a command's arguments, which must name at least one peer.
func peerArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cli.Usagef("want at least one peer, as in %s 3; peer testnet up and peer testnet down start and stop all peers", cmd.CommandPath())
	}
	for _, arg := range args {
		_, isNumbered := peerNumber(arg)
		if !isNumbered && arg != leaderName {
			return malformedPeer(arg)
		}
	}
	return nil
}

// findTestnetPeer is network.peer for the testnet in a directory.
func findTestnetPeer(ctx context.Context, dir, arg string) (int, error) {
	if _, isNumbered := peerNumber(arg); !isNumbered && arg != leaderName {
		return 0, malformedPeer(arg) // wrong usage is reported even without a testnet
	}

	n, err := openNetwork(dir)
	if err != nil {
		return 0, err
	}
	defer n.close()
	return n.peer(ctx, arg)
}

// peer returns the number of the peer that an argument names: 3, peer-3 or leader. All commands of a testnet name peers in this way.
func (n *network) peer(ctx context.Context, arg string) (int, error) {
	if arg == leaderName {
		return n.leader(ctx)
	}

	i, isNumbered := peerNumber(arg)
	if !isNumbered {
		return 0, malformedPeer(arg)
	}
	_, err := n.Peer(i)
	return i, testnetError(err)
}

func malformedPeer(arg string) error {
	return cli.Usagef("peer %q: want the number of a peer, from 0, a name such as peer-0, or leader", arg)
}

// leaderName names the orderer that makes the blocks.
const leaderName = "leader"

// peerNumber returns the number in an argument such as 3 or peer-3.
func peerNumber(arg string) (int, bool) {
	i, err := strconv.Atoi(strings.TrimPrefix(arg, "peer-"))
	return i, err == nil
}

// peersOrAll returns the numbers of the peers that arguments name, each once. No arguments name all peers.
func (n *network) peersOrAll(ctx context.Context, args []string) ([]int, error) {
	if len(args) == 0 {
		return n.All(), nil
	}

	var peers []int
	for _, arg := range args {
		i, err := n.peer(ctx, arg)
		if err != nil {
			return nil, err
		}
		peers = append(peers, i)
	}
	slices.Sort(peers)
	return slices.Compact(peers), nil
}

// peersForFault is peersOrAll for a command that causes a fault. It notes which peer the word leader names, since another one will lead
// when the fault is repaired.
func (n *network) peersForFault(ctx context.Context, args []string) ([]int, error) {
	if !slices.Contains(args, leaderName) {
		return n.peersOrAll(ctx, args)
	}

	leader, err := n.leader(ctx)
	if err != nil {
		return nil, err
	}
	peers, err := n.peersOrAll(ctx, withLeader(args, leader))
	if err != nil {
		return nil, err
	}
	return peers, actionlog.Record(n.dir, actionlog.Action{Kind: actionlog.Leader, Peers: []int{leader}})
}

// peersForRepair is peersOrAll for a command that ends a fault. The word leader names the last peer that was named so and still has the
// fault, and otherwise the current leader.
func (n *network) peersForRepair(ctx context.Context, args []string, hasFault func(peer int) bool) ([]int, error) {
	leaders, err := actionlog.Leaders(n.dir)
	if err != nil {
		return nil, err
	}
	for _, i := range slices.Backward(leaders) {
		if slices.Contains(n.All(), i) && hasFault(i) {
			return n.peersOrAll(ctx, withLeader(args, i))
		}
	}
	return n.peersOrAll(ctx, args)
}

// withLeader returns arguments with a peer's number in place of the word leader.
func withLeader(args []string, leader int) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		if arg == leaderName {
			args[i] = strconv.Itoa(leader)
		}
	}
	return args
}
