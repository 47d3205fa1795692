package mempool

import (
	"testing"

	"grapevine/block"
)

// A segment of the journal is deleted as soon as none of its transactions is pending, and no sooner.

// A client repeats a transaction within one request. The journal does not grow with the number of such requests.
func TestRepeatedTransactionKeepsNoSegment(t *testing.T) {
	dir := t.TempDir()
	p := quickly(t, Config{Journal: dir, SegmentBytes: 1})
	for i, tx := range run('a', 20) {
		verdicts, err := p.Submit(t0, []*block.Tx{tx, tx})
		if err != nil || verdicts[0].Status != Accepted || verdicts[1].Status != Duplicate {
			t.Fatalf("%v, %v", verdicts, err)
		}
		p.Committed(t0, uint64(i+1), []*block.Tx{tx})
	}
	if files := segments(t, dir); len(files) != 1 {
		t.Errorf("no transaction is pending, and the journal has %d files", len(files))
	}
}

// The journal is restarted after a write has succeeded, and a block includes the transaction before Submit returns. Another
// acknowledged transaction in the new segment survives.
func TestCommittedBetweenRestartAndVerdict(t *testing.T) {
	d := newDisk(t.TempDir())
	cfg := Config{Journal: d.dir, SegmentBytes: 1}
	p, err := open(cfg, d.durable)
	if err != nil {
		t.Fatal(err)
	}
	txs := run('a', 3)
	stays, committed, later := txs[0], txs[1:2], txs[2:]
	mustSubmit(t, p, t0, stays)
	verdicts := make([]Verdict, 1)
	pending, own := p.reserve(t0, committed, verdicts, false)
	p.journal.commit(own)
	p.journal.fail(errDisk)
	if err := p.restartJournal(); err != nil {
		t.Fatal(err)
	}
	p.Committed(t0, 1, committed)
	p.finishVerdicts(pending, verdicts)
	mustSubmit(t, p, t0, later...)
	p.Committed(t0, 2, later)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	if !quickly(t, cfg).Has(stays.ID()) {
		t.Error("an acknowledged transaction is lost")
	}
}
