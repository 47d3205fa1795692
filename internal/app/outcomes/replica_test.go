package outcomes

import (
	"slices"
	"strings"
	"testing"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/results"
	"grapevine/internal/test/testkit"
)

// The expected leaves follow the formula in docs/spec/state.md.
func TestResultsRootDependsOnNoLog(t *testing.T) {
	tx := block.TxFields{}.WithSignature(block.Signature{})
	b := &block.Block{Txs: slices.Repeat([]*block.Tx{tx}, 260)}
	data := make([]byte, app.MaxData)

	want := slices.Repeat([]block.ID{certificate.ResultID(tx.ID(), 0, nil)}, len(b.Txs))
	for i := 1; i*app.MaxLog+i*app.MaxData <= app.MaxBlockResults; i++ {
		want[i] = certificate.ResultID(tx.ID(), 0, data)
	}

	for _, log := range []string{"", strings.Repeat("a", 2*app.MaxLog)} {
		all := slices.Repeat([]app.Result{{Log: log, Data: data}}, len(b.Txs))
		all[0].Data = make([]byte, app.MaxData+1)
		e := testkit.Must(newExecuted(b, results.NewRecord(b, app.Outcome{Results: all})))
		if e.outcome().Results != block.TxRoot(want) {
			t.Errorf("logs of %d bytes give another root", len(log))
		}
	}
}
