package ledger

import (
	"sync"

	"github.com/dgraph-io/badger/v4"
)

// readTxns begins Badger transactions for reading. A new transaction would wait until the running commit is synced. So reads during a
// commit share a transaction that began before it. Otherwise a disk that does not answer would stop all goroutines that handle the
// messages of neighbours.
type readTxns struct {
	mu   sync.Mutex
	held *sharedTxn // guarded by mu; nil: no commit is running
}

type sharedTxn struct {
	*badger.Txn
	users int // guarded by readTxns.mu; the reads and the commit
}

// begin returns a transaction that has all completed commits. The caller must call end after the last read.
func (r *readTxns) begin(db *badger.DB) (txn *badger.Txn, end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	shared := r.held
	if shared == nil {
		txn = db.NewTransaction(false)
		return txn, txn.Discard
	}
	shared.users++
	return shared.Txn, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		shared.leave()
	}
}

// hold is called before a commit. The caller must call committed when Badger has returned.
func (r *readTxns) hold(db *badger.DB) (committed func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	shared := &sharedTxn{db.NewTransaction(false), 1}
	r.held = shared
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.held = nil
		shared.leave()
	}
}

func (t *sharedTxn) leave() {
	if t.users--; t.users == 0 {
		t.Discard()
	}
}
