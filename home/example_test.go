package home_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/home"
	"grapevine/node"
)

// A program backs up its embedded node while it runs, loses the home, and continues with a restored one.
func Example() {
	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)
	alice, backup := filepath.Join(dir, "alice"), filepath.Join(dir, "backup")
	key := sig.Generate()
	g, err := genesis.New(genesis.Genesis{
		ChainID:   "example",
		Ordering:  genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
		Admission: genesis.Admission{Type: "open"},

		// These are not the defaults, but "peer init" sets them: see genesis.New. A real program stores the administrator's key.
		Coding:         genesis.ReedSolomon,
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(sig.Generate().Public())}, Threshold: 1},
		Limits:         genesis.Limits{MaxLifetime: genesis.NewMaxLifetime},
	})
	check(err)
	check(home.Create(alice, key, g))

	commit(alice, "before the backup", func(n *node.Node, cfg node.Config) {
		info, err := home.Backup(context.Background(), cfg, backup, home.BackupOptions{Chain: n.Chain()})
		check(err)
		fmt.Println("backed up to height", info.Height)
	})
	check(os.RemoveAll(alice))

	info, err := home.Restore(context.Background(), backup, alice, home.RestoreOptions{})
	check(err)
	fmt.Println("restored to height", info.Height)
	commit(alice, "after the restore", func(*node.Node, node.Config) {})
	// Output:
	// height 1: before the backup
	// backed up to height 1
	// restored to height 1
	// height 1: before the backup
	// height 2: after the restore
}

// commit runs the node of a home until it has committed a payload, and calls then before the node stops.
func commit(dir, payload string, then func(*node.Node, node.Config)) {
	cfg, err := home.Load(dir)
	check(err)
	committed := make(chan struct{})
	cfg.Alone, cfg.Listen = true, []string{"/ip4/127.0.0.1/udp/0/quic-v1"}
	cfg.OnBlock = func(_ context.Context, b *block.Block) error {
		for _, tx := range b.Txs {
			if tx.Kind != block.KindPayload { // the other kinds are the network's own
				continue
			}
			fmt.Printf("height %d: %s\n", b.Height, tx.Payload)
			if string(tx.Payload) == payload {
				close(committed)
			}
		}
		return nil
	}
	n, err := node.New(cfg)
	check(err)
	ctx, stop := context.WithCancel(context.Background())
	tx := sig.Generate().SignTx(cfg.Genesis.ID(), block.TxFields{Expiry: n.Tip().Height + 100, Payload: []byte(payload)})
	_, err = n.Submit(ctx, []*block.Tx{tx})
	check(err)
	go func() {
		defer stop()
		<-committed
		then(n, cfg)
	}()
	check(n.Run(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
