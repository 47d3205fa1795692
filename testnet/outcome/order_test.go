package outcome

import (
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/testnet/scenario"
)

func TestReorderedCountsOnlyWhatIsPromised(t *testing.T) {
	// A letter is a transaction, and capitals have another key. "0ab" sends two to peer 0, and "+ab" acknowledges them.
	for name, c := range map[string]struct {
		steps, chain string
		want         int
	}{
		"in order":                  {"0ab +ab 0c +c", "abc", 0},
		"within a request":          {"0abc +abc", "acb", 1},
		"across requests":           {"0ab +ab 0c +c", "cab", 2},
		"requests that overlap":     {"0a 0b +a +b", "ba", 0},
		"after an overlap":          {"0a 0b +a 0c +b +c", "cba", 1},
		"different keys":            {"0aB +aB", "Ba", 0},
		"different peers":           {"0a +a 1b +b", "ba", 0},
		"a refused one":             {"0a 0b +b", "b", 0},
		"an earlier one is pending": {"0abcd +abcd", "b", 1},
	} {
		var r TxRecorder
		for step := range strings.FieldsSeq(c.steps) {
			txs, ids := lettered(step[1:])
			if step[0] == '+' {
				r.Acknowledged(ids)
			} else {
				r.Submitted(0, int(step[0]-'0'), time.Time{}, txs)
			}
		}
		_, chain := lettered(c.chain)
		r.Committed(1, func() []block.ID { return chain })
		o := &Outcome{Peers: make([]Peer, 2)}
		r.Fill(o, time.Time{})

		f := o.Row().Txs
		j := judge{plan: &scenario.Plan{Scenario: scenario.Scenario{Checks: scenario.Checks{InOrder: true}}}}
		j.txBounds(f)
		if f.Reordered != c.want || len(j.breaches) != min(c.want, 1) {
			t.Errorf("%s: %d reordered, and the breaches %q: want %d", name, f.Reordered, j.breaches, c.want)
		}
	}
}

func lettered(letters string) (txs []*block.Tx, ids []block.ID) {
	for _, letter := range letters {
		fields := block.TxFields{Nonce: uint64(letter)}
		if letter < 'a' {
			fields.Sender[0] = 1
		}
		tx := fields.WithSignature(block.Signature{})
		txs = append(txs, tx)
		ids = append(ids, tx.ID())
	}
	return txs, ids
}
