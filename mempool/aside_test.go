package mempool

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"grapevine/block"
)

// A rule drops two acknowledged transactions. Their segment is compacted, and the first one expires. Then the rule is lifted.
func TestDroppedTransactionReturnsUntilItExpires(t *testing.T) {
	for _, rule := range []string{"writers", "limits"} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(rule, ", restart ", restarts), func(t *testing.T) {
				c, dir, height := newChangingWriters(), t.TempDir(), uint64(0)
				open := func() *Pool {
					cfg := c.config(dir, height)
					cfg.CurrentWriters, cfg.SegmentBytes = func() Writers { return c.writers }, 4<<10
					cfg.TxCommitted = func(t *block.Tx) (bool, error) { return t.Sender[0] == 2 && t.Nonce < height, nil }
					return mustOpen(t, cfg)
				}
				p, short, long := open(), newTx(1, 0, 5, 500), newTx(1, 1, 50, 500)
				mustSubmit(t, p, t0, short, long)
				if c.tip = t0.Add(time.Second); rule == "writers" {
					c.writers = allBut(long.Sender)
				} else {
					c.limits.MaxTxBytes = 500
				}
				for height < 30 {
					var txs []*block.Tx
					for range 10 {
						txs = append(txs, newTx(2, height, 100+uint64(len(txs)), 300))
					}
					mustSubmit(t, p, t0, txs...)
					height++
					p.Committed(t0, height, txs)
				}
				if n := len(segments(t, dir)); p.Has(long.ID()) || p.LocalBytes().Pending != 0 || n > 6 {
					t.Fatalf("under the rule %+v, and the journal has %d segments", p.LocalBytes(), n)
				}
				if restarts {
					p.Close()
					p = open()
					p.DropNonWriters()
				}
				c.writers, c.limits = everybody{}, highLimits
				p.Committed(t0, height+1, nil)
				if p.Has(short.ID()) || !p.Has(long.ID()) || p.Dropped(long.ID()) != nil || len(p.aside.entries) > 0 {
					t.Errorf("the expired one is pending: %v; the other one: %v; %d are set aside", p.Has(short.ID()), p.Has(long.ID()), len(p.aside.entries))
				}
				var live int64
				for _, s := range p.journal.segments {
					live += s.live
				}
				if want := int64(recordOverhead + long.Size()); live != want {
					t.Errorf("the journal has %d live bytes, want %d", live, want)
				}
			})
		}
	}
}

// A block removes the writer while its transaction is being synced. The transaction was already sent, so it is acknowledged.
func TestTransactionDroppedDuringItsSyncReturns(t *testing.T) {
	c, tx := newChangingWriters(), newTx(1, 0, 50, 0)
	p := c.open(t, t.TempDir(), 0)
	verdicts, _ := p.SubmitAndSend(t0, []*block.Tx{tx}, true, func([]*block.Tx) {
		c.writers = allBut(tx.Sender)
		p.Committed(t0, 1, nil)
	})
	wantAll(t, verdicts, Accepted)
	c.writers = everybody{}
	p.Committed(t0, 2, nil)
	if live := p.journal.segments[0].live; !p.Has(tx.ID()) || live != int64(recordOverhead+tx.Size()) {
		t.Errorf("the transaction is pending: %v; the journal has %d live bytes", p.Has(tx.ID()), live)
	}
}

// The limit stays low, but the chain comes close enough to the expiry height.
func TestTransactionReturnsWithinALoweredLifetime(t *testing.T) {
	c, tx := &changingLimits{limits: highLimits}, newTx(1, 0, 60, 0)
	p := mustOpen(t, c.config(t.TempDir(), 0))
	mustSubmit(t, p, t0, tx)
	c.limits, c.tip = lowLimits, t0.Add(time.Second)
	for height := uint64(1); height <= tx.Expiry; height++ {
		p.Committed(c.tip, height, nil)
		if want := height >= 9 && height < tx.Expiry; p.Has(tx.ID()) != want {
			t.Fatalf("after block %d the transaction is pending: %v", height, !want)
		}
	}
}

// The sender regains write access while the journal cannot be written, and the chain is idle afterwards.
func TestTransactionReturnsAfterAFailureOfTheJournal(t *testing.T) {
	c, tx := newChangingWriters(), newTx(1, 0, 50, 0)
	p := c.open(t, t.TempDir(), 0)
	mustSubmit(t, p, t0, tx)
	c.writers = allBut(tx.Sender)
	p.Committed(t0, 1, nil)
	p.journal.fail(syscall.ENOSPC)
	c.writers = everybody{}
	p.Committed(t0, 2, nil)
	if err := p.restartJournal(); err != nil || !p.Has(tx.ID()) {
		t.Errorf("the transaction is pending: %v; the journal: %v", p.Has(tx.ID()), err)
	}
}

// The pool is full when the rule is lifted, in one case with a neighbour's copy of the same transaction.
func TestTransactionReturnsToAFullPool(t *testing.T) {
	tx := newTx(1, 0, 50, 0)
	for _, other := range []*block.Tx{newTx(2, 0, 50, 0), tx} {
		c := newChangingWriters()
		cfg := c.config(t.TempDir(), 0)
		cfg.CurrentWriters, cfg.MaxTxs = func() Writers { return c.writers }, 1
		p := mustOpen(t, cfg)
		mustSubmit(t, p, t0, tx)
		c.writers = allBut(tx.Sender)
		p.Committed(t0, 1, nil)
		c.writers = everybody{}
		wantAll(t, p.Offer(t0, []*block.Tx{other}), Accepted)
		p.Committed(t0, 2, nil)
		if live := p.journal.segments[0].live; len(p.Local()) != 1 || p.LocalBytes().Pending != tx.Size() || live != int64(recordOverhead+tx.Size()) {
			t.Errorf("%d own transactions, %+v, %d live bytes", len(p.Local()), p.LocalBytes(), live)
		}
	}
}
