package apicall

import (
	"slices"
	"testing"

	"grapevine/api/codec"
	"grapevine/block"
)

func TestRequestsStayWithinTheLimits(t *testing.T) {
	for _, c := range []struct{ payload, txs, want int }{{60_000, 20, 17}, {2 << 20, 2, 1}, {0, codec.MaxTxs + 1, min(codec.MaxTxs, 8491)}, {0, 0, 0}} {
		tx := block.TxFields{Payload: make([]byte, c.payload)}.WithSignature(block.Signature{})
		if got := SubmitBatch(slices.Repeat([]*block.Tx{tx}, c.txs)); got != c.want {
			t.Errorf("of %d transactions with %d bytes the first request has %d, want %d", c.txs, c.payload, got, c.want)
		}
	}
}
