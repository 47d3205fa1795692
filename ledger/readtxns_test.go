package ledger

import (
	"errors"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"grapevine/genesis"
)

// Reads do not wait for a commit, and use a transaction from before it.
func TestReadsDoNotWaitForACommit(t *testing.T) {
	c := newChain(t, genesis.Limits{MaxBlockTxs: 10})
	l := c.open(t.TempDir())
	first, second := c.next(2, 10), c.next(2, 10)
	c.append(l, first)
	store := badgerOf(l)
	store.commitTxn = func(txn *badger.Txn) error {
		err := txn.Commit()
		// A transaction of its own would have the second block now. Before, it would have waited for it.
		if _, err := l.db.get(headerKey(2)); !errors.Is(err, ErrNotFound) {
			t.Errorf("a read during the commit of a header has waited for it: %v", err)
		}
		if _, err := l.FindTx(first.Txs[0].ID()); err != nil {
			t.Error(err)
		}
		return err
	}
	c.append(l, second)
	if _, err := l.FindTx(second.Txs[0].ID()); err != nil {
		t.Errorf("after the commit: %v", err)
	}
}
