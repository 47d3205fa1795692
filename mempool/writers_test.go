package mempool

import (
	"errors"
	"strings"
	"testing"
	"time"

	"grapevine/block"
)

// allBut lets all senders write but one.
type allBut block.PublicKey

func (k allBut) MayWrite(sender block.PublicKey) bool { return sender != block.PublicKey(k) }

// changingWriters is a chain whose writers a test changes.
type changingWriters struct {
	changingLimits
	writers Writers
}

func newChangingWriters() *changingWriters {
	return &changingWriters{changingLimits{limits: highLimits, tip: t0.Add(-time.Hour)}, everybody{}}
}

func (c *changingWriters) open(t *testing.T, dir string, height uint64) *Pool {
	cfg := c.config(dir, height)
	cfg.CurrentWriters = func() Writers { return c.writers }
	return mustOpen(t, cfg)
}

func isDroppedWriter(p *Pool, tx *block.Tx) bool {
	return !p.Has(tx.ID()) && errors.Is(p.Dropped(tx.ID()), block.ErrNotWriter)
}

// The closing block is older than the transactions, as if it had been on its way when they were acknowledged.
func TestRemovedWritersTransactionsAreDropped(t *testing.T) {
	c, dir := newChangingWriters(), t.TempDir()
	p := c.open(t, dir, 0)
	own, gossiped, other := newTx(1, 0, 20, 0), newTx(1, 1, 20, 0), newTx(2, 0, 20, 0)
	change := block.TxFields{Kind: block.KindConfig, Sender: own.Sender, Expiry: block.ConfigExpiry}.WithSignature(block.Signature{})
	mustSubmit(t, p, t0, own, other, change)
	wantAll(t, p.Offer(t0, []*block.Tx{gossiped}), Accepted)
	c.writers, c.tip = allBut(own.Sender), t0.Add(-time.Second)
	p.Committed(t0, 1, nil)
	if !isDroppedWriter(p, gossiped) {
		t.Error("the transaction from gossip is not dropped")
	}
	for _, when := range []string{"after the block", "after a restart with a later block"} {
		if !isDroppedWriter(p, own) || !p.Has(other.ID()) || !p.Has(change.ID()) || p.LocalBytes().Pending != other.Size()+change.Size() {
			t.Errorf("%s: the reason is %v, with %+v", when, p.Dropped(own.ID()), p.LocalBytes())
		}
		if !strings.Contains(c.log.String(), `no longer a writer" count=1`) {
			t.Errorf("%s: the log is %q", when, &c.log)
		}
		want1(t, p.Offer(t0, []*block.Tx{own}), Refused, block.ErrNotWriter)
		p.Close()
		c.log.Reset()
		c.tip = t0.Add(time.Second)
		p = c.open(t, dir, 1)
		p.DropNonWriters()
	}
	c.writers = everybody{}
	if mustSubmit(t, p, t0, own); p.Dropped(own.ID()) != nil {
		t.Error("a transaction that is pending again counts as dropped")
	}
}

// A peer that is behind passes rules that exclude a writer. No orderer selects its transactions, or waits for them, and the rules at the end decide.
func TestOldRulesDropNoWriter(t *testing.T) {
	tx := newTx(1, 0, 20, 0)
	for _, restarts := range []bool{false, true} {
		for _, atEnd := range []Writers{everybody{}, allBut(tx.Sender)} {
			c, dir := newChangingWriters(), t.TempDir()
			p := c.open(t, dir, 0)
			mustSubmit(t, p, t0, tx)
			c.writers, c.behind = allBut(tx.Sender), true
			if restarts {
				p.Close()
				p = c.open(t, dir, 0)
				c.tip = t0.Add(time.Second) // the orderer's clock is ahead
			}
			p.Committed(t0, 1, nil)
			if !p.Has(tx.ID()) || len(p.Select(time.Time{}, 2, 10, 1000, 1000)) > 0 || !p.OldestEligible(2).IsZero() {
				t.Errorf("restart %t: while behind, the transaction is dropped or eligible", restarts)
			}
			if c.writers, c.behind = atEnd, false; !restarts {
				c.tip = t0.Add(-time.Second)
			}
			p.Committed(t0, 2, nil)
			if may := atEnd.MayWrite(tx.Sender); isDroppedWriter(p, tx) == may || p.OldestEligible(3).IsZero() == may {
				t.Errorf("restart %t, writer %t: the reason is %v", restarts, may, p.Dropped(tx.ID()))
			}
		}
	}
}

// A node cannot tell that its ledger is an old copy, if it has no neighbours or only stale ones.
func TestOldLedgerDropsNoWriterFromTheJournal(t *testing.T) {
	c, dir, tx := newChangingWriters(), t.TempDir(), newTx(1, 0, 20, 0)
	p := c.open(t, dir, 5)
	mustSubmit(t, p, t0, tx)
	p.Close()
	c.writers, c.tip = allBut(tx.Sender), t0.Add(-time.Second)
	p = c.open(t, dir, 1)
	if p.DropNonWriters(); !p.Has(tx.ID()) {
		t.Error("the transaction was dropped")
	}
}

// A neighbour can claim blocks that do not exist. A block that is younger than a transaction drops it nevertheless.
func TestClaimsKeepNoRemovedWriter(t *testing.T) {
	c, tx := newChangingWriters(), newTx(1, 0, 20, 0)
	p := c.open(t, "", 0)
	mustSubmit(t, p, t0, tx)
	c.writers, c.behind = allBut(tx.Sender), true
	p.Committed(t0, 1, nil)
	c.tip = t0.Add(time.Second)
	if p.Committed(t0, 2, nil); !isDroppedWriter(p, tx) {
		t.Error("the transaction is not dropped")
	}
}

func TestWriterRemovedDuringTheJournalWrite(t *testing.T) {
	c, tx := newChangingWriters(), newTx(1, 0, 20, 0)
	p := c.open(t, t.TempDir(), 0)
	verdicts := make([]Verdict, 1)
	pending, ticket := p.reserve(t0, []*block.Tx{tx}, verdicts, false)
	c.writers = allBut(tx.Sender)
	p.Committed(t0, 1, nil)
	p.journal.commit(ticket)
	p.finishVerdicts(pending, verdicts)
	if want1(t, verdicts, Refused, block.ErrNotWriter); p.Has(tx.ID()) {
		t.Error("the pool has the transaction")
	}
}
