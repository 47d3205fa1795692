package ledger

import (
	"errors"
	"path/filepath"
	"sync"
	"testing"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
)

// A ledger finds an expired transaction as long as its index has it, also without the block. It calls a transaction uncommitted only
// if it has indexed every block that could have included it.
func TestEverCommitted(t *testing.T) {
	smallSpans(t)
	c := newChain(t, spanLimits)
	sign := func(nonce, expiry uint64) *block.Tx {
		return c.sender.SignTx(c.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: expiry})
	}
	l := c.open("")
	l.SetKeep(Keep{Blocks: 1000})
	for height := uint64(1); height <= 55; height++ {
		c.append(l, c.add(c.seal(c.tip, []*block.Tx{sign(0, height+height%11)})))
	}
	check := func(indexedFrom uint64) {
		t.Helper()
		if got := l.IndexedFrom(); got != indexedFrom {
			t.Fatalf("the index begins at height %d, want %d; the spans at %s", got, indexedFrom, firstsOf(l))
		}
		for _, b := range c.blocks {
			committed, unknownBelow, err := l.EverCommitted(b.Txs[0])
			if err != nil || committed != (b.Height >= indexedFrom) || !committed && unknownBelow != indexedFrom {
				t.Errorf("the transaction of block %d: committed %t, unknown below %d, %v", b.Height, committed, unknownBelow, err)
			}
		}
		committed, unknownBelow, err := l.EverCommitted(sign(1, indexedFrom+spanLimits.MaxLifetime))
		if committed || unknownBelow != 0 || err != nil {
			t.Errorf("a transaction that no block has: committed %t, unknown below %d, %v", committed, unknownBelow, err)
		}
	}
	check(1)
	if c.prune(l, Keep{Blocks: 1}, noLimit); l.Base() <= 41 {
		t.Fatalf("the base is %d", l.Base())
	}
	l.resetFilter(l.State()) // as after a start
	check(41)
}

// interruptedStore calls a function when a read begins.
type interruptedStore struct {
	store
	interrupt func()
}

func (s interruptedStore) begin() (reader, func()) {
	s.interrupt()
	return s.store.begin()
}

// A ledger knows a transaction by its fetched ID, until a backfilled span has the block. A read that overlaps this moment finds it too.
func TestLookupWhileABackfillFinishes(t *testing.T) {
	c := newAmendableChain(t, genesis.Limits{MaxLifetime: 20})
	for height := uint64(1); height <= 35; height++ {
		c.add(c.seal(c.tip, []*block.Tx{c.sender.SignTx(c.genesis.ID(), block.TxFields{Nonce: height, Expiry: height + 10})}))
	}
	full := c.open("")
	c.append(full, c.blocks...)
	finishing := func() *Ledger {
		l := c.joined(Config{Genesis: c.genesis}, full, 28)
		t.Cleanup(func() { l.Close() })
		if _, err := l.AddTxLists(c.txLists(full, 11, 28), func(*TxList) {}); err != nil {
			t.Fatal(err)
		}
		b := c.startBackfill(l, full, 1)
		if err := b.Commit(c.checked(l, 1, 28)); err != nil {
			t.Fatal(err)
		}
		newest := l.db.spans.newest()
		newest.store = interruptedStore{newest.store, sync.OnceFunc(func() {
			if err := b.Finish(); err != nil {
				t.Error(err)
			}
		})}
		return l
	}
	if committed, unknownBelow, err := finishing().EverCommitted(c.blocks[22].Txs[0]); !committed {
		t.Errorf("an expired transaction is not found: unknown below %d, %v", unknownBelow, err)
	}
	if err := finishing().Check(c.seal(c.tip, c.blocks[27].Txs)); !errors.Is(err, ErrInvalid) {
		t.Errorf("the check of a block that repeats a transaction returns %v", err)
	}
}

// prunedLedger returns the directory of a closed ledger with the blocks from about height 25 to 60, in several spans. The first span was
// deleted.
func (c *blockMaker) prunedLedger(t *testing.T) string {
	t.Helper()
	l := c.open(t.TempDir())
	l.SetKeep(Keep{Blocks: 1000})
	c.append(l, c.blocks...)
	c.prune(l, Keep{Blocks: 35}, noLimit)
	if got := firstsOf(l); got != "[21 31 41 51]" {
		t.Fatalf("the spans begin at %s", got)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return l.db.name
}

// A request may have thousands of expired transactions. Their look-ups do not each check the files of a damaged span again.
func TestLookupsInADamagedSpan(t *testing.T) {
	smallSpans(t)
	c := newSpanChain(t, 55)
	dir := c.prunedLedger(t)
	tables, err := dirglob.Match(filepath.Join(dir, spanName(21)), "*.sst")
	if err != nil {
		t.Fatal(err)
	}
	flipBit(t, tables[0], 10)
	l := c.open(dir)
	damaged, opens := l.db.spans.list()[0], 0
	open := damaged.open
	damaged.open = func() (store, error) {
		opens++
		return open()
	}
	lookUp := func() error {
		_, _, err := l.EverCommitted(c.sender.SignTx(c.genesis.ID(), block.TxFields{Expiry: 28}))
		return err
	}
	for range 100 {
		if err := lookUp(); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("a look-up returns %v", err)
		}
	}
	if opens > 1 {
		t.Errorf("the span was opened %d times", opens)
	}
	flipBit(t, tables[0], 10)
	damaged.damagedAt = damaged.damagedAt.Add(-reopenDamagedAfter)
	if err := lookUp(); err != nil {
		t.Errorf("some time after the repair, a look-up returns %v", err)
	}
}
