package mempool

import (
	"errors"
	"testing"
)

func TestAdmitsForetellsSubmit(t *testing.T) {
	p := mustOpen(t, Config{MaxTxs: 4, MaxPerSender: 2})
	if _, err := p.Submit(t0, parse(t, "a0")); err != nil {
		t.Fatal(err)
	}
	txs := parse(t, "a0 a1 a1 a2 b0 c0 d0")
	errs := p.Admits(txs)
	verdicts, _ := p.Submit(t0, txs)
	for i, want := range []error{nil, nil, nil, ErrSenderFull, nil, nil, ErrFull} {
		if !errors.Is(errs[i], want) || !errors.Is(verdicts[i].Err, want) {
			t.Errorf("transaction %d: Admits returns %v, and Submit %v: want %v", i, errs[i], verdicts[i].Err, want)
		}
	}
}
