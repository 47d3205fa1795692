package mempool

import (
	"errors"
	"testing"
	"time"

	"grapevine/block"
)

// A transaction is available and sent before the sync, and acknowledged only after it.
func TestSubmitAndSend(t *testing.T) {
	dir := t.TempDir()
	d := newDisk(dir)
	p, err := open(Config{Journal: dir}, d.durable)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	submit := func(nonce uint64, duringWrite func(*block.Tx)) (tx *block.Tx, sent int, v Verdict, err error) {
		tx = block.TxFields{Nonce: nonce, Expiry: 100}.WithSignature(block.Signature{})
		syncs := d.syncs
		verdicts, err := p.SubmitAndSend(time.Now(), []*block.Tx{tx, tx}, true, func(txs []*block.Tx) {
			if _, isLocal, ok := p.Arrived(tx.ID()); !ok || !isLocal || d.syncs != syncs {
				t.Errorf("transaction %d is sent after %d syncs; available: %v, local: %v", nonce, d.syncs-syncs, ok, isLocal)
			}
			sent += len(txs)
			duringWrite(tx)
		})
		if err == nil && d.syncs == syncs {
			t.Errorf("transaction %d is acknowledged without a sync", nonce)
		}
		return tx, sent, verdicts[0], err
	}
	pending, sent, v, err := submit(1, func(*block.Tx) {})
	if sent != 1 || v.Status != Accepted || err != nil {
		t.Errorf("sent %d times: %v, %v", sent, v, err)
	}
	committed, _, v, err := submit(2, func(tx *block.Tx) { p.Committed(time.Now(), 1, []*block.Tx{tx}) })
	want := LocalBytes{Pending: pending.Size(), Committed: uint64(committed.Size())}
	if v.Status != Accepted || err != nil || p.Has(committed.ID()) || p.LocalBytes() != want {
		t.Errorf("committed during the write: %v, %v, %+v; want %+v", v, err, p.LocalBytes(), want)
	}

	d.fail = len(d.steps) + 2 // the sync
	failed, _, v, err := submit(3, func(*block.Tx) {})
	if v.Status != Refused || !errors.Is(err, ErrJournal) || !p.Has(failed.ID()) || p.LocalBytes() != want {
		t.Errorf("with a failed sync: %v, %v, %+v", v, err, p.LocalBytes())
	}
	later, sent, v, err := submit(4, func(*block.Tx) {})
	if sent != 0 || v.Status != Refused || !errors.Is(err, ErrJournal) || p.Has(later.ID()) {
		t.Errorf("after a failed sync: sent %d times, %v, %v", sent, v, err)
	}
}
