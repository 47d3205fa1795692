package ledger

import (
	"errors"
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/text/refusal"
)

// expiring returns an unsigned transaction.
func expiring(expiry, nonce uint64) *block.Tx {
	return block.TxFields{Expiry: expiry, Nonce: nonce, Payload: make([]byte, nonce%7)}.WithSignature(block.Signature{})
}

func manyExpiring(expiry, firstNonce, count uint64) (txs []*block.Tx) {
	for i := range count {
		txs = append(txs, expiring(expiry, firstNonce+i))
	}
	return txs
}

// The filter never says that a transaction is not in the chain if it is, and seldom says that it may be if it is not.
func TestTxFilter(t *testing.T) {
	const blocks, perBlock = 40, 1000
	var f txFilter
	f.reset(0)
	var all []*block.Tx
	for height := range uint64(blocks) {
		txs := manyExpiring(1+height%30, height*perBlock, perBlock)
		f.add(txs)
		all = append(all, txs...)
	}
	if missed := slices.DeleteFunc(all, f.mayHave); len(missed) > 0 {
		t.Errorf("%d transactions are not found", len(missed))
	}

	others := manyExpiring(1, blocks*perBlock, 10_000)
	if ruledOut := len(slices.DeleteFunc(others, f.mayHave)); ruledOut < 9900 {
		t.Errorf("%d of 10,000 other transactions are ruled out, want 99 %%", ruledOut)
	}

	f.reset(blocks)
	if !f.mayHave(expiring(blocks, 0)) || f.mayHave(expiring(blocks+1, 0)) {
		t.Error("after a reset the filter must answer exactly for the expiries that no earlier block can have")
	}
}

// However few blocks fit into the filter, it answers for new transactions, and never denies a dropped one.
func TestTxFilterIsBoundedAndServesLargeBlocks(t *testing.T) {
	var f txFilter
	f.reset(0)
	var all []*block.Tx
	for height := range uint64(2 * maxFilterParts) {
		tx := expiring(refusal.SafeExpiry(height, genesis.NewMaxLifetime), 0)
		if f.mayHave(tx) {
			t.Errorf("no answer at height %d", height)
		}
		f.add([]*block.Tx{tx})
		f.parts[len(f.parts)-1].count = maxFilterTxs // the block has filled the part
		all = append(all, tx)
	}

	f.extend(0) // a late warm-up does not bring dropped parts back
	if missed := slices.DeleteFunc(all, f.mayHave); len(missed) > 0 || len(f.parts) != maxFilterParts {
		t.Errorf("%d transactions are not found, and there are %d parts, want %d", len(missed), len(f.parts), maxFilterParts)
	}
}

func TestTxFilterAnswersSoonAfterAStart(t *testing.T) {
	const lifetime = 100 // clients leave a margin of 10 blocks
	for _, blocks := range []uint64{5, 25} {
		c := newChain(t, genesis.Limits{MaxLifetime: lifetime})
		dir := t.TempDir()
		l := c.open(dir)
		for tip := range blocks {
			usual, latest := expiring(refusal.SafeExpiry(tip, lifetime), tip), expiring(tip+1+lifetime, tip)
			c.append(l, c.add(c.seal(c.tip, []*block.Tx{usual, latest})))
		}

		l = reopen(c, l, dir)
		expiry := refusal.SafeExpiry(blocks, lifetime)
		c.append(l, c.add(c.seal(c.tip, manyExpiring(expiry, blocks, warmUpAfter))))
		<-l.warmUp.done

		if l.recentTxs.mayHave(expiring(expiry, 2*warmUpAfter)) {
			t.Errorf("after %d blocks: a new transaction needs the index", blocks)
		}
		for _, b := range c.blocks[:blocks] {
			for i := range b.Txs {
				if err := l.Append(c.seal(c.tip, b.Txs[i:i+1])); !errors.Is(err, ErrInvalid) {
					t.Fatalf("after %d blocks: repeating transaction %d of block %d: %v", blocks, i, b.Height, err)
				}
			}
		}
	}
}

// The load that a peer had before a restart goes on, so the warm-up must not wait to see it again.
func TestTxFilterWarmsUpAtTheStartAfterALoad(t *testing.T) {
	const lifetime = 100
	for count, wantWarmUp := range map[uint64]bool{warmUpAfter: true, 10: false} {
		c := newChain(t, genesis.Limits{MaxLifetime: lifetime})
		dir := t.TempDir()
		l := c.open(dir)
		loaded, last := manyExpiring(lifetime, 0, count), manyExpiring(lifetime, count, 1)
		c.append(l, c.add(c.seal(c.tip, loaded)))
		c.append(l, c.add(c.seal(c.tip, last)))

		l = reopen(c, l, dir)
		if hasBegun := l.warmUp.done != nil; hasBegun != wantWarmUp {
			t.Fatalf("after %d transactions: the warm-up has begun: %v, want %v", count, hasBegun, wantWarmUp)
		}
		if !wantWarmUp {
			continue
		}

		<-l.warmUp.done
		if l.recentTxs.mayHave(expiring(refusal.SafeExpiry(2, lifetime), 0)) {
			t.Error("a new transaction needs the index")
		}
		if missed := slices.DeleteFunc(slices.Concat(loaded, last), l.recentTxs.mayHave); len(missed) > 0 {
			t.Errorf("%d committed transactions are not found", len(missed))
		}
	}
}

// Transactions that were signed in advance share one expiry, and their import goes on while a peer restarts.
func TestTxFilterCoversAnImportUnderWay(t *testing.T) {
	const lifetime, signedAt, importBlocks = 100, 20, 4
	c := newChain(t, genesis.Limits{MaxLifetime: lifetime})
	dir := t.TempDir()
	l := c.open(dir)
	for tip := range uint64(signedAt) {
		c.append(l, c.add(c.seal(c.tip, []*block.Tx{expiring(tip+1+lifetime, 0)})))
	}
	expiry := refusal.SafeExpiry(signedAt, lifetime)
	for txs := range slices.Chunk(manyExpiring(expiry, 1, warmUpAfter), warmUpAfter/importBlocks) {
		c.append(l, c.add(c.seal(c.tip, txs)))
	}

	l = reopen(c, l, dir)
	<-l.warmUp.done

	if l.recentTxs.mayHave(expiring(expiry, 1+warmUpAfter)) {
		t.Error("the import's next transaction needs the index")
	}
	for _, b := range c.blocks {
		if missed := slices.DeleteFunc(slices.Clone(b.Txs), l.recentTxs.mayHave); len(missed) > 0 {
			t.Errorf("%d transactions of block %d are not found", len(missed), b.Height)
		}
	}
}

// Committed has the same results as HasTx: for the blocks since the start, and for those before it.
func TestCommittedAgreesWithHasTx(t *testing.T) {
	c := newChain(t, genesis.Limits{MaxLifetime: 100})
	dir := t.TempDir()
	l := c.open(dir)
	if l.recentTxs.mayHave(expiring(1, 0)) {
		t.Error("an empty ledger needs its index")
	}
	check := func() {
		t.Helper()
		txs := c.txs(20, 0) // not in the chain
		for _, b := range c.blocks {
			txs = append(txs, b.Txs...)
		}
		for _, tx := range txs {
			want, err1 := l.HasTx(tx.ID())
			got, err2 := l.Committed(tx)
			if err1 != nil || err2 != nil || got != want {
				t.Fatalf("transaction that expires at height %d: committed is %v, %v, want %v, %v", tx.Expiry, got, err2, want, err1)
			}
		}
	}
	for range 3 {
		c.append(l, c.next(10, 0))
		check()
	}
	l = reopen(c, l, dir)
	check()
	c.append(l, c.next(10, 0))
	check()
}
