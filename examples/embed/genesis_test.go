package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// publisher is an orderer that proposes the blocks which it is given.
type publisher chan *block.Block

func (p publisher) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case b := <-p:
			if err := propose(ctx, b); err != nil {
				return err
			}
		}
	}
}

// foreignBlock returns a node's next block, with 1 MiB that no pool has.
func foreignBlock(n *node.Node, key sig.Key) *block.Block {
	content := make([]byte, 1<<20)
	rand.Read(content)
	var txs []*block.Tx
	for part := range slices.Chunk(content, 60_000) {
		txs = append(txs, n.NewTx(key, part))
	}
	return block.New(key.SignHeader(n.Draft(time.Now(), key.Public(), txs)), txs)
}

// startSimulated starts 16 nodes with the example's genesis, on links of 50 Mbit/s and 50 ms. The first is the orderer.
func startSimulated(t *testing.T, ordererKey sig.Key, orderer node.Orderer) []*node.Node {
	links := simlinks.New(
		func(int, int) time.Duration { return 50 * time.Millisecond },
		func(net.Addr, net.Addr, int) bool { return false })
	t.Cleanup(func() {
		time.Sleep(time.Minute) // virtual: the last timers of the connections end
		links.Close()
	})

	g := testkit.Must(newGenesis(sig.Generate().Public(), ordererKey.Public()))
	nodes := make([]*node.Node, 16)
	for i := range nodes {
		cfg := node.Config{Genesis: g, Logger: testkit.Logger(t, fmt.Sprint("node ", i))}
		if i == 0 {
			cfg.Key = ordererKey
			cfg.Orderer = orderer
		} else {
			cfg.Key = sig.Generate()
			cfg.Bootstrap = nodes[0].Addrs()
		}
		links.Attach(&cfg, i, 50e6, 50e6)
		nodes[i] = testkit.Must(node.New(cfg))
		process := simlinks.Start(t.Context(), nodes[i].Run)
		t.Cleanup(func() { testkit.NoError(t, process.Stop()) })
	}
	return nodes
}

// The program itself runs in cmd/internal/manualtest, outside the checkout.
func TestLargeForeignBlocksAreErasureCoded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := sig.Generate()
		orderer := make(publisher)
		nodes := startSimulated(t, key, orderer)
		time.Sleep(15 * time.Second) // virtual: the figures are those of a settled network

		for range 4 {
			b := foreignBlock(nodes[0], key)
			if b.Coding == 0 {
				t.Fatalf("block %d has no erasure coding", b.Height)
			}

			orderer <- b
			lacksBlock := func(n *node.Node) bool { return n.Tip().Height < b.Height }
			took := testkit.Wait(t, "all nodes have the block", func() bool { return !slices.ContainsFunc(nodes, lacksBlock) })
			t.Logf("block %d: %v", b.Height, took)
			testkit.MedianAtMost(t, "time until all nodes have 1 MiB", took, 450*time.Millisecond)
			time.Sleep(time.Second) // virtual: the links become idle
		}
	})
}
