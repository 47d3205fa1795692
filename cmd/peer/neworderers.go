package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
)

// The times for which checkOrderers waits.
const (
	maxCatchUp        = 2 * time.Minute
	startupQuorumTime = 15 * time.Second // more than a peer with a new connection needs to hear what other peers know of its key
)

// checkOrderers returns an error if a new orderer is not running, or does not catch up. With too few orderers there would be no more
// blocks, and no later change could correct that. An orderer that is behind cannot know whether it has signed blocks in its new set, and
// the others have to say so in a block. If they are too few for that, checkOrderers also gives the new ones time to ask.
func (c *changeFile) checkOrderers(ctx context.Context, client *api.Client, current networkRules) error {
	next, err := current.Preview(&c.Change)
	if err != nil || slices.Equal(next.Orderers, current.Orderers) {
		return err
	}
	var added []string
	for _, key := range next.Orderers {
		if !current.IsOrderer(key) {
			added = append(added, genesis.PeerID(key))
		}
	}
	if len(added) == 0 {
		return nil
	}
	start, least := time.Now(), time.Duration(0)
	if current.remaining(next) < next.Threshold && next.Threshold > 1 {
		least = startupQuorumTime
	}
	hasSaid := false
	for {
		behind, err := findBehind(ctx, client, added, current.height)
		waited := time.Since(start)
		switch {
		case err != nil:
			return err
		case behind == nil && waited >= least:
			return nil
		case behind != nil && waited > maxCatchUp:
			return cli.Refused(fmt.Errorf("peer %s is at height %d of %d, and would have to catch up before it can order: try again when peer members shows the same height", behind.PeerId, behind.Height, current.height))
		}
		if !hasSaid && waited > time.Second {
			fmt.Fprintln(os.Stderr, "waiting until the new orderers have caught up, and other peers have confirmed that their keys are new")
			hasSaid = true
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// remaining returns how many of the current orderers stay in the next set, and are neither unreachable nor behind.
func (r networkRules) remaining(next *chain.Rules) (n int) {
	for _, key := range next.Orderers {
		if r.IsOrderer(key) && !slices.Contains(r.away, genesis.PeerID(key)) {
			n++
		}
	}
	return n
}

// findBehind returns one of the given members whose chain ends below a height, or nil. It returns an error if a member is not alive.
func findBehind(ctx context.Context, client *api.Client, ids []string, height uint64) (behind *apipb.Member, err error) {
	members, err := client.Members(ctx)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		at := slices.IndexFunc(members.Members, func(m *apipb.Member) bool { return m.PeerId == id && (m.State == "alive" || m.Neighbour || m.Self) })
		if at < 0 {
			return nil, cli.Refused(fmt.Errorf("the node at %s sees no live member %s, and without running orderers there would be no more blocks: start this peer first, and admit it if only members may connect; if you have just done so, try again in some seconds: peer members lists all that are alive", client.Addr(), id))
		}
		if m := members.Members[at]; m.Height < height {
			behind = m
		}
	}
	return behind, nil
}
