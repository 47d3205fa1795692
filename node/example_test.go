package node_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"strconv"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/node"
)

// A program that embeds a node, submits a transaction and follows the blocks. The program in examples/embed has several nodes.
func Example() {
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
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	n, err := node.New(node.Config{
		Genesis: g, Key: key, // no Dir: in memory
		Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"},
		OnBlock: func(_ context.Context, b *block.Block) error {
			for _, tx := range b.Txs {
				if tx.Kind == block.KindPayload { // the other kinds are the network's own
					fmt.Printf("height %d: %s\n", b.Height, tx.Payload)
				}
			}
			cancel()
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	tx := n.NewTx(sig.Generate(), []byte("hello"))  // with a random nonce, and an expiry that follows the chain
	verdicts, err := n.Submit(ctx, []*block.Tx{tx}) // before Run it waits in the pool
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(verdicts[0].Status)
	if err := n.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// accepted
	// height 1: hello
}

// counter is an application that adds up numbers. It keeps its state in memory, so the node replays all blocks after a restart.
type counter struct {
	state app.State
	sum   int
}

func (c *counter) Info(context.Context, app.Network) (app.State, error) { return c.state, nil }

func (c *counter) Check(context.Context, []*block.Tx) ([]app.Result, error) { return nil, nil }

func (c *counter) Execute(_ context.Context, b app.Block) (app.Outcome, error) {
	results := make([]app.Result, len(b.Txs))
	for i, tx := range b.Txs {
		if n, err := strconv.Atoi(string(tx.Payload)); err == nil {
			c.sum += n
		} else {
			results[i] = app.Result{Code: 1, Log: "not a number"}
		}
	}
	hash := sha256.Sum256(fmt.Append(nil, c.sum))
	c.state = app.State{Height: b.Height, Hash: hash[:], Block: b.ID}
	return app.Outcome{Results: results, Hash: hash[:]}, nil
}

func (c *counter) Commit(context.Context) error { return nil }

func (c *counter) Query(context.Context, app.Query) (app.Result, error) {
	return app.Result{Data: fmt.Append(nil, c.sum)}, nil
}

// A program that runs an application, and reads its own writes.
func Example_application() {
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
	if err != nil {
		log.Fatal(err)
	}
	n, err := node.New(node.Config{Genesis: g, Key: key, Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"}, App: new(counter)})
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	go n.Run(ctx)
	defer n.Close()

	client := sig.Generate()
	for _, payload := range []string{"2", "two", "2"} {
		tx := n.NewTx(client, []byte(payload))
		verdicts, err := n.Submit(ctx, []*block.Tx{tx})
		if err != nil || verdicts[0].Err != nil {
			log.Fatal(verdicts, err)
		}
		result, height, err := n.Result(ctx, tx)
		if err != nil {
			log.Fatal(err)
		}
		sum, _, err := n.Query(ctx, app.Query{}, height)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: code %d, sum %s\n", payload, result.Code, sum.Data)
	}
	// Output:
	// 2: code 0, sum 2
	// two: code 1, sum 2
	// 2: code 0, sum 4
}
