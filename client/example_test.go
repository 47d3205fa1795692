package client_test

import (
	"context"
	"errors"
	"log"
	"os"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/durable"
)

// A write that happens exactly once, even if the program crashes and runs again.
func ExampleClient_Commit() {
	ctx := context.Background()
	c, err := client.New(client.Config{Peers: []string{"peer1:9700", "peer2:9700"}, Key: sig.Generate()})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	var tx *block.Tx
	stored, err := os.ReadFile("payment.tx")
	if err == nil {
		tx, err = block.DecodeTx(stored)
	} else if errors.Is(err, os.ErrNotExist) {
		if tx, err = c.Sign(ctx, []byte("pay Jim 3")); err == nil {
			err = durable.Create("payment.tx", tx.Bytes(), 0o600)
		}
	}
	if err != nil {
		log.Fatal(err)
	}

	receipt, err := c.Commit(ctx, tx)
	switch {
	case errors.Is(err, client.ErrExpired):
		log.Fatal("not paid: delete payment.tx, and run this again")
	case err != nil:
		log.Fatalf("%v: keep payment.tx, and run this again", err)
	}
	log.Printf("paid in block %d", receipt.Height)
}
