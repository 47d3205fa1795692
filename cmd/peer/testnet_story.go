package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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
block's creation. It has ARRIVED when the peer has all of it, and is FINAL when the peer also
has all earlier blocks and, with several orderers, the seal. A peer pushes a block on before that.

Pushes, duplicates and the reasons of pulls are known only for blocks that were made while
the peers ran with --log-gossip. The exit code is 3 if no log has the block.`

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
	run, err := n.readAccounts()
	if err != nil {
		return 0, err
	}
	last := run.Height()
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

	for _, b := range run.Blocks {
		if bytes.HasPrefix(b.ID[:], prefix) {
			return b.Height, nil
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
		status   string
		height   uint64
		isPruned bool // the peer no longer knows the transactions of all blocks
		err      error
	}
	answers := make(chan answer, len(up))
	for _, p := range up {
		go func() {
			t, err := p.Client.FindTx(ctx, id)
			status, _ := p.Client.Status(ctx) // a failure only omits a hint
			answers <- answer{t.GetStatus(), t.GetHeight(), status.GetBase() > 1, err}
		}()
	}

	var failures []error
	hint := ""
	var pending error
	for range up {
		a := <-answers
		if a.isPruned {
			hint = "; it may be in a block that peers have pruned: give that block's height"
		}
		switch {
		case a.err != nil:
			failures = append(failures, a.err)
		case a.status == api.StatusCommitted:
			return a.height, nil
		case a.status == api.StatusPending:
			pending = fmt.Errorf("transaction %s still waits for its block: see peer testnet status", id)
		}
	}

	switch {
	case pending != nil:
		return 0, cli.NotFound(pending)
	case len(failures) == len(up):
		return 0, fmt.Errorf("%w%s", failures[0], hint)
	}
	return 0, cli.NotFound(fmt.Errorf("neither a block in the logs nor a committed transaction has the ID %s%s", id, hint))
}
