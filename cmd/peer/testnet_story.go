package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/peer/internal/story"
)

const testnetStoryHelp = `Show how one block spread, according to the logs: who got it from whom, how and when, whom
push missed and why, and which pull repaired that. Give the block's height, or the ID of the
block or of one of its transactions; the first 8 digits are enough. The default is the last
block. The testnet may be down, unless the command has to look up a transaction.

Each peer stands below the neighbour from which it got the block. Times count from the
block's creation. A peer pushes a block on at once, but accepts it only when it has the body,
all earlier blocks and, with several orderers, the seal. So it may accept it after its children.

Pushes, duplicates and the reasons of pulls are known only for blocks that were made while
the testnet ran with --log-gossip. The exit code is 3 if no log has the block.`

func testnetStory() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "story [HEIGHT | ID]",
		Short: "Show how one block spread, as a tree",
		Long:  testnetStoryHelp,
		Example: `  peer testnet story
  peer testnet story 12
  peer testnet story 6f0c81d2
  peer testnet story 12 -o json | jq '.peers[] | select(.missed)'`,
		Args: cobra.MaximumNArgs(1),
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)

	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, args []string, n *network) error {
		height, err := n.storyHeight(cmd.Context(), args)
		if err != nil {
			return err
		}

		s, err := story.Read(n.dir, n.Peers, height)
		if errors.Is(err, story.ErrNotLogged) {
			return cli.NotFound(err)
		}
		if err != nil {
			return err
		}
		return out.Write(cmd, s, s.Write)
	})
	return cmd
}

// storyHeight returns the height of the block that the arguments of peer testnet story mean.
func (n *network) storyHeight(ctx context.Context, args []string) (uint64, error) {
	logs, err := n.readBlockLogs(nil, make([]uint64, len(n.Peers)))
	if err != nil {
		return 0, err
	}
	last := slices.Max(logs.heights)
	if len(args) == 0 {
		return max(last, 1), nil
	}

	// The beginning of an ID may have only decimal digits.
	height, heightErr := strconv.ParseUint(args[0], 10, 64)
	prefix, idErr := block.ParsePrefix(args[0])
	isHeight := heightErr == nil && height > 0 && (idErr != nil || height <= last)
	if isHeight {
		return height, nil
	}
	if idErr != nil {
		return 0, cli.Usagef("%q: want a height from 1, or an ID: 8 to 64 hexadecimal digits, an even number", args[0])
	}

	for _, f := range logs.facts {
		if bytes.HasPrefix(f.ID[:], prefix) {
			return f.Height, nil
		}
	}
	return n.heightOfTx(ctx, args[0])
}

// heightOfTx asks the running peers for the block of a transaction. It asks all at once, since some may be paused or behind.
func (n *network) heightOfTx(ctx context.Context, id string) (uint64, error) {
	up, _, err := n.runningPeers()
	if err != nil {
		return 0, fmt.Errorf("no block in the logs has the ID %s, and only peers can find transactions: %w", id, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type answer struct {
		status string
		height uint64
		err    error
	}
	answers := make(chan answer, len(up))
	for _, p := range up {
		go func() {
			t, err := p.Client.FindTx(ctx, id)
			answers <- answer{t.GetStatus(), t.GetHeight(), err}
		}()
	}

	var failures []error
	problem := fmt.Errorf("neither a block in the logs nor a committed transaction has the ID %s", id)
	for range up {
		a := <-answers
		switch {
		case a.err != nil:
			failures = append(failures, a.err)
		case a.status == api.StatusCommitted:
			return a.height, nil
		case a.status == api.StatusPending:
			problem = fmt.Errorf("transaction %s still waits for its block: see peer testnet status", id)
		}
	}
	if len(failures) == len(up) {
		return 0, failures[0]
	}
	return 0, cli.NotFound(problem)
}
