package main

import (
	"regexp"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

func TestStoryFindsABlockByHeightOrID(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2, "--log-gossip", "--mode", "pull", "--pull-every", "100ms", "--catchup=false")
	n.do(t, "story").Want(t, cli.ExitNotFound, "submit")

	t.Chdir(t.TempDir()) // the submission creates a key there
	address := testkit.Must(local.Open(n.dir)).Peers[1].API
	submitted := peer(t, "tx", "submit", "hello", "--wait", "--api", address).Want(t, cli.ExitOK)
	tx := regexp.MustCompile(`[0-9a-f]{64}`).FindString(submitted.Out)
	testkit.Wait(t, "both logs have the block", func() bool { return strings.Contains(n.do(t, "story").Out, "2 of 2 peers") })

	n.prints(t, "story "+tx, "block 1 ", "└─ peer 1", "Push is off", "(tip 0)")
	blockID := regexp.MustCompile(`[0-9a-f]{8}`).FindString(n.do(t, "story").Out)
	n.do(t, "story", "12345678").Want(t, cli.ExitNotFound, "no transaction", "12345678")

	n.do(t, "down").Want(t, cli.ExitOK)
	n.prints(t, "story "+blockID, "block 1 ")
	n.prints(t, "story 1 -o json", `"via":"pull"`, `"missed":false`, `"push":false`)
	n.do(t, "story", "2").Want(t, cli.ExitNotFound, "end at block 1")
	n.do(t, "story", "0").Want(t, cli.ExitUsage, "a height from 1")
	n.do(t, "story", tx).Want(t, cli.ExitUnreachable, "peer testnet up")
}

func TestStoryOfAnUnknownTransactionMentionsPruning(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1, "--keep", "1", "--block-max-txs", "1")
	n.do(t, "submit", n.lines(t, 2), "--wait").Want(t, cli.ExitOK)
	if r := n.do(t, "story", "abcdef12").Want(t, cli.ExitNotFound); strings.Contains(r.Err, "pruned") {
		t.Errorf("nothing is pruned, and story says: %s", r.Err)
	}

	n.prints(t, "down") // a start begins a new file, so that the first one can be deleted
	n.prints(t, "up --timeout "+hang.String())
	n.do(t, "submit", n.lines(t, 2), "--wait").Want(t, cli.ExitOK)
	peer(t, "ledger", "prune", "1", "--api", testkit.Must(local.Open(n.dir)).Peers[0].API).Want(t, cli.ExitOK)
	for _, id := range []string{"abcdef12", strings.Repeat("ab", 32)} {
		n.do(t, "story", id).Want(t, cli.ExitNotFound, "pruned", "height")
	}
}
