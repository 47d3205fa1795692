package message

import (
	"errors"
	"testing"

	"grapevine/block"
	"grapevine/p2p/wire"
)

func TestBatchHasOneEncodingOfItsPredecessors(t *testing.T) {
	limits := block.Limits{MaxTxBytes: 1000}
	first := block.TxFields{Nonce: 1, Expiry: 1}.WithSignature(block.Signature{})
	second := block.TxFields{Nonce: 2, Expiry: 1}.WithSignature(block.Signature{})
	id := first.ID()

	batch := PackBatch([]*block.Tx{first, second.WithPredecessor(id)})
	if txs, err := unpackBatch(batch, limits); err != nil || txs[1].Predecessor() != id {
		t.Fatalf("the batch has lost its predecessor: %v", err)
	}
	for size := 1; size < len(batch); size++ {
		if _, err := unpackBatch(batch[:size], limits); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("the first %d bytes: %v", size, err)
		}
	}

	for name, list := range map[string][]byte{
		"none":                    {0, 0},
		"too many":                {0, 1, 1},
		"before the first":        {1, 1},
		"an unknown byte":         {0, 3},
		"a short ID":              {0, 2, 7},
		"the previous one, named": append([]byte{0, 2}, id[:]...),
	} {
		if _, err := unpackPending(PackTxs([]*block.Tx{first, second}), list, limits); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
