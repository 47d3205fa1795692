// Command embed is an example for embedders: it runs four BFT orderers in one process, submits a payload to one of them, and
// waits until all have stored it. The nodes keep their files in the directory "data", so the next run continues the chain.
//
// A real program runs one node on each machine. docs/embedding.md is the manual.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/home"
	"grapevine/node"
)

const (
	nodeCount = 4
	dataDir   = "data"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: embed PAYLOAD")
	}
	if _, err := os.Stat(dataDir); errors.Is(err, fs.ErrNotExist) {
		if err := createNetwork(); err != nil {
			log.Fatal(err)
		}
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, []byte(os.Args[1])); err != nil {
		log.Fatal(err)
	}
}

func homeOf(number int) string { return filepath.Join(dataDir, fmt.Sprint("node-", number)) }

// createNetwork writes the administrator's key, and a home for each node. Across machines, each node would create its own key, and
// get a copy of the genesis.
func createNetwork() error {
	if err := os.Mkdir(dataDir, 0o700); err != nil {
		return err
	}
	administrator, err := sig.LoadOrCreateKey(filepath.Join(dataDir, "administrator.key"))
	if err != nil {
		return err
	}

	keys := make([]sig.Key, nodeCount)
	orderers := make([]block.PublicKey, nodeCount)
	for i := range keys {
		keys[i] = sig.Generate()
		orderers[i] = keys[i].Public()
	}
	g, err := newGenesis(administrator.Public(), orderers...)
	if err != nil {
		return err
	}

	for i, key := range keys {
		if err := home.Create(homeOf(i), key, g); err != nil {
			return err
		}
	}
	return nil
}

// run runs the nodes until all have stored the payload, one of them fails, or ctx ends.
func run(ctx context.Context, payload []byte) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	sender := sig.Generate()
	reports := make(chan string, nodeCount)
	var nodes []*node.Node
	var bootstrap []string
	for i := range nodeCount {
		n, err := openNode(i, bootstrap, func(height uint64, tx *block.Tx) {
			if tx.Sender == sender.Public() { // earlier runs had other senders
				reports <- fmt.Sprintf("node %d has %q in block %d", i, tx.Payload, height)
			}
		})
		if err != nil {
			return err
		}
		nodes = append(nodes, n)
		bootstrap = append(bootstrap, n.Addrs()...)
		running.Go(func() { stop(n.Run(ctx)) })
	}

	if err := submit(ctx, nodes[0], sender, payload); err != nil {
		return err
	}

	for range nodes {
		select {
		case report := <-reports:
			fmt.Println(report)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// openNode opens the home of a node. While the node runs, it calls onPayload for each committed payload, in the chain's order.
func openNode(number int, bootstrap []string, onPayload func(height uint64, tx *block.Tx)) (*node.Node, error) {
	cfg, err := home.Load(homeOf(number))
	if err != nil {
		return nil, err
	}
	cfg.Listen = []string{"/ip4/127.0.0.1/udp/0/quic-v1"} // across machines: /ip4/0.0.0.0/udp/9701/quic-v1
	cfg.Bootstrap = bootstrap
	cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})).With("node", number)

	cfg.OnBlockFrom = 1 // a program that stores its state begins after its last block
	cfg.OnBlock = func(_ context.Context, b *block.Block) error {
		for _, tx := range b.Txs {
			if tx.Kind == block.KindPayload { // the other kinds are the network's own
				onPayload(b.Height, tx)
			}
		}
		return nil
	}
	return node.New(cfg)
}

// submit gives a payload to a node. It first waits until the node is ready, since a transaction's expiry follows from the node's height.
func submit(ctx context.Context, n *node.Node, sender sig.Key, payload []byte) error {
	for n.Ready() != nil {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}

	verdicts, err := n.Submit(ctx, []*block.Tx{n.NewTx(sender, payload)})
	if err != nil {
		return err
	}
	return verdicts[0].Err
}
