package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/local"
	"grapevine/testnet/traffic"
)

// anyStatus returns the status of the first peer that answers.
func (n *network) anyStatus(ctx context.Context) (*apipb.GetStatusResponse, error) {
	s := traffic.Sender{Peers: n.unpausedPeers()}
	status, err := s.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("no peer of the testnet answers: %s: %w", n.startHint(), err)
	}
	return status, nil
}

// trafficPeers returns the peers for the packages traffic and ledgers.
func (n *network) trafficPeers() []traffic.Peer {
	var peers []traffic.Peer
	for i, p := range n.Peers {
		peers = append(peers, traffic.Peer{Name: p.Name(), Client: n.clients[i]})
	}
	return peers
}

// unpausedPeers returns the trafficPeers that are not paused, since a request to a paused one hangs. If all are paused, it returns all.
func (n *network) unpausedPeers() (peers []traffic.Peer) {
	for i, p := range n.trafficPeers() {
		if !n.isPaused(i) {
			peers = append(peers, p)
		}
	}
	if len(peers) == 0 {
		return n.trafficPeers()
	}
	return peers
}

// awaitIdle waits until the peers' pools are empty and all peers are at the same height.
func (n *network) awaitIdle(ctx context.Context, peers []ledgers.Peer, timeout time.Duration) error {
	err := awaitIdle(ctx, n.progress("waiting for blocks"), peers, timeout)
	if errors.Is(err, context.DeadlineExceeded) {
		return n.withFaultHints(fmt.Errorf("%w: see peer testnet status --dir %s, or raise --timeout", err, cli.ShellQuoted(n.dir)))
	}
	return err
}

func testnetLoad() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "load --rate R --duration D --size B",
		Short: "Submit random transactions at a fixed rate",
		Long: `Submit random transactions at a fixed rate, even if the peers are too slow for it. Each
transaction goes to a random peer, or to another one if that peer is down. The command
appends the IDs of acknowledged transactions to DIR/acknowledged, which peer testnet check
--acknowledged reads. After an interrupt it still prints its result.

All transactions are signed before the first is submitted, so that this takes no processor
time from the peers.`,
		Example: "  peer testnet load --rate 500 --duration 30s --size 250",
		Args:    cobra.NoArgs,
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	flags := loadFlags(cmd)
	through := cmd.Flags().StringSlice("through", nil, "the `peers` that get the transactions, such as 3,4 or leader; by default all peers")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, _ []string, n *network) error {
		if err := n.keepOnly(cmd.Context(), *through); err != nil {
			return err
		}
		status, err := n.anyStatus(cmd.Context())
		if err != nil {
			return err
		}
		if flags.load.Keys, err = n.WriterKeys(flags.load.Senders); err != nil {
			return err
		}
		return flags.run(cmd, out, n.unpausedPeers(), status, n.AcknowledgedPath())
	})
	return cmd
}

// keepOnly removes all peers except the named ones. An empty list keeps all peers.
func (n *network) keepOnly(ctx context.Context, names []string) error {
	numbers, err := n.peersOrAll(ctx, names)
	if errors.Is(err, local.ErrNoPeer) {
		return cli.Usagef("--through %s: the testnet's peers are 0 to %d", strings.Join(names, ","), len(n.Peers)-1)
	}
	if err != nil {
		return err
	}

	var peers []local.Peer
	var clients []*api.Client
	for i, c := range n.clients {
		if slices.Contains(numbers, i) {
			peers, clients = append(peers, n.Peers[i]), append(clients, c)
		} else {
			c.Close()
		}
	}
	n.Peers, n.clients = peers, clients
	return nil
}
