package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/dissemination"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/local"
)

// gossipSettings are the keys of the settings that peer testnet set changes.
var gossipSettings = []string{"mode", "fanout", "pull_every", "log_gossip"}

func testnetSet() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "set [PEER…]",
		SuggestFor: []string{"reload", "config"},
		Short:      "Change the mode, fan-out, pulls or gossip log of running peers",
		Long: `Change the gossip of the named peers, or of all peers, without a restart. Settings without a
flag remain. The command writes the settings into the peers' config.toml, so they also hold
after a restart. When it exits, all running peers follow them. A paused peer follows when it
continues.` + peerArgumentHelp,
		Example: `  peer testnet set --fanout 2
  peer testnet set --mode pull --pull-every 200ms
  peer testnet set 3 --log-gossip
  peer testnet set --mode push-pull --fanout 0 --log-gossip=false`,
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	timeout := cmd.Flags().Duration("timeout", 30*time.Second, "how long the peers may take to follow")
	s := defaultSettings()
	var all pflag.FlagSet
	s.addFlags(&all)
	for _, row := range s.table() {
		if slices.Contains(gossipSettings, row.key) {
			cmd.Flags().AddFlag(all.Lookup(row.flag()))
		}
	}

	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		given := map[string]string{}
		for _, row := range s.changed(cmd.Flags()) {
			given[row.key] = row.value.String()
		}
		if len(given) == 0 {
			return cli.Usagef("nothing to change: want --mode, --fanout, --pull-every or --log-gossip")
		}
		peers, err := n.peersOrAll(cmd.Context(), args)
		if err != nil {
			return err
		}

		if err := local.ChangeSettings(n.dir, peers, given); err != nil {
			return testnetError(err)
		}
		if err := n.reloadPeers(cmd.Context(), peers, *timeout); err != nil {
			return err
		}

		return out.Print(cmd, map[string]any{"peers": peers, "settings": given}, func(w io.Writer) {
			for _, key := range gossipSettings {
				if value, isGiven := given[key]; isGiven {
					fmt.Fprintf(w, "%s = %s at %s\n", key, value, n.allOr(peers))
				}
			}
		})
	})
	return cmd
}

// allOr names some peers, or says that they are all.
func (n *network) allOr(peers []int) string {
	if len(peers) == len(n.Peers) && len(peers) > 1 {
		return "all peers"
	}
	return peersText(peers)
}

// reloadPeers makes peers follow the gossip settings in their config.toml. One that does not follow keeps no other from it.
func (n *network) reloadPeers(ctx context.Context, peers []int, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	errs := make([]error, len(peers))
	var reloading sync.WaitGroup
	for at, i := range peers {
		reloading.Go(func() { errs[at] = n.reloadPeer(ctx, i) })
	}
	reloading.Wait()
	return errors.Join(errs...)
}

// reloadPeer makes a peer follow the gossip settings in its config.toml, and waits for that unless the peer is down or paused.
func (n *network) reloadPeer(ctx context.Context, i int) error {
	p := n.Peers[i]
	stored := defaultSettings()
	if _, err := stored.loadFile(filepath.Join(p.Home, configFile)); err != nil {
		return err
	}

	for isSignalled := false; ; {
		state, answer, err := n.status(ctx, i)
		switch {
		case err != nil || state.PID == 0 || hasGossip(answer, stored.gossip()):
			return err
		case p.Paused():
			return p.Reload()
		case answer != nil && !isSignalled:
			isSignalled = true
			if err := p.Reload(); err != nil {
				return err
			}
		}

		if apicall.Sleep(ctx, reloadPoll) != nil {
			return fmt.Errorf("the settings are written, but %s does not follow them yet: %w: peer testnet logs %d --events --dir %s may say why; a restart applies them",
				p.Name(), context.Cause(ctx), i, cli.ShellQuoted(n.dir))
		}
	}
}

// reloadPoll is the interval at which a peer is asked for its settings. A reload takes about as long.
const reloadPoll = 10 * time.Millisecond

// gossipText describes a peer's gossip beside its mode, with the keys of the settings.
func gossipText(s *apipb.GetStatusResponse) string {
	text := "fanout automatic"
	if s.Fanout > 0 {
		text = fmt.Sprint("fanout ", s.Fanout)
	}
	if s.PullEvery > 0 { // older peers do not tell it
		text += fmt.Sprint(", pull_every ", time.Duration(s.PullEvery))
	}
	if s.LogGossip {
		text += ", log_gossip true"
	}
	return text
}

// hasGossip reports whether a status, which may be nil, shows these settings.
func hasGossip(s *apipb.GetStatusResponse, g dissemination.Gossip) bool {
	return s != nil && s.Mode == g.Mode.String() && int(s.Fanout) == g.Fanout && time.Duration(s.PullEvery) == g.PullEvery && s.LogGossip == g.Log
}
