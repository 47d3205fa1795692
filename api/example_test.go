package api_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
)

// A client submits a transaction and waits for the block that has it.
func Example() {
	ctx := context.Background()
	node := api.Dial(api.DefaultListen)
	defer node.Close()

	status, err := node.Status(ctx)
	if err != nil {
		log.Fatal(err)
	}
	genesis, err := block.ParseID(status.GenesisId)
	if err != nil {
		log.Fatal(err)
	}
	tx := sig.Generate().SignTx(genesis, block.TxFields{
		Expiry:  status.Height + 1 + status.Limits.MaxLifetime,
		Payload: []byte("hello"),
	})
	verdicts, err := node.WithWait(30*time.Second).Submit(ctx, tx)
	if err != nil {
		log.Fatal(err)
	}
	if v := verdicts[0]; v.Status != api.StatusCommitted {
		log.Fatalln("in no block:", v.Status, v.Reason)
	}
	fmt.Println("in block", verdicts[0].Height)
}
