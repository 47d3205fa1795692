package results

import (
	"slices"
	"strings"
	"testing"

	"grapevine/app"
	"grapevine/block"
)

func digestOf(results ...app.Result) uint64 {
	txs := slices.Repeat([]*block.Tx{block.TxFields{}.WithSignature(block.Signature{})}, len(results))
	return NewRecord(&block.Block{Txs: txs}, app.Outcome{Results: results}).Digest()
}

func TestDigestCoversOnlyCodesAndData(t *testing.T) {
	digests := []uint64{digestOf(app.Result{}), digestOf(app.Result{Code: 1}), digestOf(app.Result{}, app.Result{Code: 1}), digestOf(app.Result{Data: []byte("a")})}
	if digestOf(app.Result{Log: "a", Details: []byte("b")}) != digests[0] || len(slices.Compact(slices.Sorted(slices.Values(digests)))) != len(digests) {
		t.Errorf("the digests are %x", digests)
	}
	full := func(log string) uint64 { // with logs, less of the data is stored
		return digestOf(slices.Repeat([]app.Result{{Log: log, Data: make([]byte, app.MaxData)}}, app.MaxBlockResults/app.MaxData)...)
	}
	if full("") != full(strings.Repeat("a", app.MaxLog)) {
		t.Error("the digest of a full block depends on its logs")
	}
}
