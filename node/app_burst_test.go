package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/mempool"
)

// One client imports a file, in requests of 500, and stops at its first refusal. Another client tries one transaction each second.
func TestLargeOverloadByOneImportLeavesOtherClientsAChance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := overload{orderers: 4, costs: slices.Repeat([]time.Duration{contractCost}, 4)}
		o.costs = append(o.costs, 0)
		w, _ := o.start(t)
		defer w.stop()

		var importer overloadRun
		for importer.refused.Load() == 0 && importer.accepted.Load() < 5000 {
			txs := make([]*block.Tx, 500)
			for k := range txs {
				txs[k] = w.tx("call")
			}
			importer.submit(t.Context(), w, 4, txs)
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(4 * time.Second)

		begun, unready := time.Now(), 0
		for tx := w.tx("another client"); time.Since(begun) < 5*time.Minute; time.Sleep(time.Second) {
			verdicts, err := w.nodes[1].Submit(t.Context(), []*block.Tx{tx})
			if err == nil && verdicts[0].Status == mempool.Accepted {
				break
			}
			if w.nodes[1].Ready() != nil {
				unready++
			}
		}
		if waited := time.Since(begun); waited > 10*time.Second {
			t.Errorf("after an import of %d transactions, another client is refused for %v; its peer was not ready at %d attempts",
				importer.accepted.Load(), waited.Round(time.Second), unready)
		}
	})
}
