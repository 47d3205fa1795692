package mempool

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"grapevine/block"
)

// changingLimits is a chain whose limits a test changes.
type changingLimits struct {
	limits block.Limits
	tip    time.Time
	behind bool
	log    bytes.Buffer
}

func (c *changingLimits) config(dir string, height uint64) Config {
	return Config{
		Journal: dir, Height: height, Logger: slog.New(slog.NewTextHandler(&c.log, nil)),
		CurrentLimits: func() block.Limits { return c.limits }, TipTime: func() time.Time { return c.tip },
		CaughtUp: func() bool { return !c.behind },
	}
}

var (
	highLimits = block.Limits{MaxTxBytes: 2000, MaxLifetime: 1000}
	lowLimits  = block.Limits{MaxTxBytes: 500, MaxLifetime: 50}
)

func TestLoweredLimitsDropTransactions(t *testing.T) {
	c, dir := &changingLimits{limits: highLimits}, t.TempDir()
	p := mustOpen(t, c.config(dir, 0))
	large, distant, within := newTx(1, 0, 20, 1000), newTx(1, 1, 53, 0), newTx(1, 2, 52, 500-block.TxOverhead)
	mustSubmit(t, p, t0, large, distant, within)
	wantAll(t, p.Offer(t0, []*block.Tx{newTx(2, 0, 20, 1000)}), Accepted)
	c.limits, c.tip = lowLimits, t0.Add(time.Second)
	p.Committed(c.tip, 1, nil)
	for _, when := range []string{"after the block", "after a restart"} {
		if count, _, _ := p.Pending(); count != 1 || !p.Has(within.ID()) || p.LocalBytes().Pending != within.Size() {
			t.Errorf("%s: %d transactions and %+v, want only the one within the limits", when, count, p.LocalBytes())
		}
		for tx, want := range map[*block.Tx]error{large: block.ErrTooLarge, distant: ErrEarly, within: nil} {
			if err := p.Dropped(tx.ID()); !errors.Is(err, want) {
				t.Errorf("%s: the reason for transaction %d is %v, want %v", when, tx.Nonce, err, want)
			}
		}
		if !strings.Contains(c.log.String(), `are dropped" count=2`) {
			t.Errorf("%s: the log is %q", when, &c.log)
		}
		want1(t, p.Offer(t0, []*block.Tx{large}), Refused, block.ErrTooLarge)
		p.Close()
		c.log.Reset()
		p = mustOpen(t, c.config(dir, 1))
	}
}

// A ledger that is fetched again passes through the limits of the past.
func TestOlderLimitsDropNothingFromTheJournal(t *testing.T) {
	c, dir := &changingLimits{limits: highLimits}, t.TempDir()
	p := mustOpen(t, c.config(dir, 500))
	tx := newTx(1, 0, 1400, 1000)
	mustSubmit(t, p, t0, tx)
	p.Close()
	c.limits, c.tip = lowLimits, t0.Add(-time.Hour)
	p = mustOpen(t, c.config(dir, 0))
	p.Committed(t0, 1, nil)
	c.limits, c.tip = highLimits, t0.Add(time.Second)
	p.Committed(c.tip, 501, nil)
	if !p.Has(tx.ID()) {
		t.Errorf("the transaction was dropped: %v", p.Dropped(tx.ID()))
	}
}

// A peer acknowledges a transaction just after the orderer has lowered a limit, and restarts. It drops the transaction once it has
// caught up, whether it got the lowering before or after the restart.
func TestLimitLoweredAroundARestartDropsTransactions(t *testing.T) {
	for _, atStart := range []block.Limits{highLimits, lowLimits} {
		c, dir := &changingLimits{limits: highLimits}, t.TempDir()
		p := mustOpen(t, c.config(dir, 0))
		tx := newTx(1, 0, 20, 1000)
		mustSubmit(t, p, t0, tx)
		p.Close()
		c.limits, c.tip, c.behind = atStart, t0.Add(-time.Second), true
		p = mustOpen(t, c.config(dir, 0))
		c.limits = lowLimits
		p.Committed(t0, 1, nil)
		c.tip, c.behind = t0.Add(time.Second), false
		p.Committed(t0, 2, nil)
		if err := p.Dropped(tx.ID()); !errors.Is(err, block.ErrTooLarge) {
			t.Errorf("with %+v at the start, the reason is %v", atStart, err)
		}
	}
}

// Changes of the rules have places of their own.
func TestFullPoolAcceptsAFewChanges(t *testing.T) {
	p := mustOpen(t, Config{MaxTxs: 2})
	mustSubmit(t, p, t0, run(1, 2)...)
	change := func(nonce uint64) *block.Tx {
		f := block.TxFields{Kind: block.KindConfig, Nonce: nonce, Expiry: block.ConfigExpiry}
		return f.WithSignature(block.Signature{})
	}
	for nonce := range uint64(maxChanges) {
		mustSubmit(t, p, t0, change(nonce))
	}
	want1(t, p.Offer(t0, []*block.Tx{change(maxChanges)}), Refused, ErrFull)
	if ids := p.Wanted(10); len(ids) != 0 {
		t.Errorf("the full pool wants %d transactions", len(ids))
	}
}

// The orderer's clock is ahead, so that old blocks seem newer than a transaction in the journal. A ledger that is fetched again drops
// nothing, since no limit is lowered.
func TestClockSkewDropsNothingFromTheJournal(t *testing.T) {
	for _, old := range []block.Limits{highLimits, lowLimits} {
		c, dir := &changingLimits{limits: highLimits}, t.TempDir()
		p := mustOpen(t, c.config(dir, 500))
		tx := newTx(1, 0, 1500, 1000)
		mustSubmit(t, p, t0, tx)
		p.Close()
		c.limits, c.tip, c.behind = old, t0.Add(-time.Hour), true
		p = mustOpen(t, c.config(dir, 0))
		c.tip = t0.Add(time.Second)
		p.Committed(t0, 490, nil)
		c.limits = block.Limits{MaxTxBytes: highLimits.MaxTxBytes + 1, MaxLifetime: highLimits.MaxLifetime}
		p.Committed(t0, 491, nil)
		if !p.Has(tx.ID()) {
			t.Errorf("the transaction was dropped: %v", p.Dropped(tx.ID()))
		}
	}
}

// A peer that is behind acknowledges a transaction, and then passes an old lowering. It judges the transaction by the limits that it has
// when it has caught up.
func TestOldLoweringDropsNoLaterTransaction(t *testing.T) {
	for atEnd, want := range map[block.Limits]error{highLimits: nil, lowLimits: block.ErrTooLarge} {
		c := &changingLimits{limits: highLimits, tip: t0.Add(-time.Hour), behind: true}
		p := mustOpen(t, c.config(t.TempDir(), 0))
		tx := newTx(1, 0, 20, 1000)
		mustSubmit(t, p, t0, tx)
		c.limits, c.tip = lowLimits, t0.Add(-time.Minute)
		p.Committed(t0, 1, nil)
		c.limits, c.tip, c.behind = atEnd, t0.Add(-time.Second), false
		p.Committed(t0, 2, nil)
		if err := p.Dropped(tx.ID()); !errors.Is(err, want) || p.Has(tx.ID()) != (want == nil) {
			t.Errorf("with %+v at the end, the reason is %v, want %v", atEnd, err, want)
		}
	}
}

// A ledger that is fetched again appends its last blocks at once, and the pool learns of them one by one. A transaction with the longest
// lifetime is not judged by the height of the first one.
func TestBlocksThatAreAppendedAtOnceDropNothing(t *testing.T) {
	c, dir := &changingLimits{limits: highLimits}, t.TempDir()
	p := mustOpen(t, c.config(dir, 500))
	tx := newTx(1, 0, 1500, 0)
	mustSubmit(t, p, t0, tx)
	p.Close()
	tip, cfg := uint64(0), c.config(dir, 0)
	c.tip, cfg.TipHeight = t0.Add(-time.Hour), func() uint64 { return tip }
	p = mustOpen(t, cfg)
	c.tip, tip = t0.Add(time.Second), 501
	for height := uint64(495); height <= tip; height++ {
		p.Committed(c.tip, height, nil)
	}
	if !p.Has(tx.ID()) {
		t.Errorf("the transaction was dropped: %v", p.Dropped(tx.ID()))
	}
}
