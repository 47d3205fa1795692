package main

import (
	"strconv"
	"testing"

	"grapevine/cmd/internal/cli"
)

func TestLargeLeaderStepsDownAndKeepsRunning(t *testing.T) {
	t.Parallel()
	n := newTestnet(t, 4, "--orderers", "4", "--ordering", "bft")
	first := n.leader(t)

	printed(t, peer(t, "step-down", "--dir", n.dir, "--peer", strconv.Itoa(first)), "the leader is 12D3")
	n.leader(t, first)
	printed(t, peer(t, "status", "--dir", n.dir, "--peer", strconv.Itoa(first)), "bottleneck", "s for a round")
	peer(t, "tx", "submit", "through the former leader", "--dir", n.dir, "--peer", strconv.Itoa(first),
		"--key", n.dir+"/client.key", "--wait").Want(t, cli.ExitOK)
}
