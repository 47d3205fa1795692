package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/local"
)

func testnetAdd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "add",
		SuggestFor: []string{"join"},
		Short:      "Add a new peer, which joins through one member",
		Long: `Add a new peer to a running testnet. It gets the next number, and the genesis, the settings
and the address of one member. It learns of the others by gossip, and fetches the chain.
The command exits when the peer has done both. The peer is no orderer. An interrupt leaves
either no peer or one that runs, and says which.

With emulated links, it gets the link of peer testnet up, on the member's side of a
partition.`,
		Example: "  peer testnet add\n  peer testnet add --through 3",
		Args:    cobra.NoArgs,
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	through := cmd.Flags().String("through", "", "the `peer` whose address the new one knows, such as 3 or leader; by default the first that runs")
	timeout := cmd.Flags().Duration("timeout", time.Minute, "how long the peer may take to be ready")
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, _ []string, n *network) error {
		member, err := n.peerOrFirstActive(cmd.Context(), *through)
		if err != nil {
			return err
		}
		settings, err := inheritedSettings(n.Peers[member].Home)
		if err != nil {
			return err
		}

		p, err := local.Add(cmd.Context(), n.dir, member, settings, *timeout)
		if err != nil {
			return startError(n.dir, err)
		}
		return out.Print(cmd, p, func(w io.Writer) {
			fmt.Fprintf(w, "%s was added through peer %d: it %s\n", p.Name(), member, n.startedText())
			fmt.Fprintf(w, "PEER\tAPI\tPEER ID\n%d\t%s\t%s\n", p.Index, p.API, p.ID)
		})
	})
	return cmd
}

// peerOrFirstActive returns the named peer, or without a name the first one that is neither down nor paused.
func (n *network) peerOrFirstActive(ctx context.Context, name string) (int, error) {
	if name != "" {
		return n.peer(ctx, name)
	}
	for i, p := range n.Peers {
		running, _ := p.Process.Running()
		if running && !n.isPaused(i) {
			return i, nil
		}
	}
	return 0, cli.Unreachable(fmt.Errorf("%w: %s", errTestnetStopped, n.startHint()))
}

// inheritedSettings returns the settings in a member's home, without those that describe the member itself.
func inheritedSettings(home string) (map[string]string, error) {
	s := defaultSettings()
	stored, err := s.loadFile(filepath.Join(home, configFile))
	if err != nil {
		return nil, err
	}
	s.Tags = slices.DeleteFunc(s.Tags, func(tag string) bool { return strings.HasPrefix(tag, "name=") })

	settings := map[string]string{}
	for _, row := range stored {
		isOwn := row.key == "alone" || slices.Contains(settingsOfTheTestnet, row.key)
		if !isOwn {
			settings[row.key] = row.value.String()
		}
	}
	return settings, nil
}
