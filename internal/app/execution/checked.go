package execution

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"sync"

	"grapevine/app"
	"grapevine/block"
)

// maxUnpooled limits the payloads that are remembered between two blocks although they have not reached the pool.
const maxUnpooled = 1 << 16

// checked is what the state of a Foreign application's Check has to count. The pool cannot tell that: it gets a transaction after its
// check, and loses it before its execution. The gate admits one check at a time, so the order of the calls is that of pending.
type checked struct {
	mu      sync.Mutex
	pending []*pendingTx // this peer's clients' transactions that are not executed yet, in the order of their acceptance
	byID    map[block.ID]*pendingTx
	state   uint64 // the value of Foreign.CheckState to which sent refers
	sent    int    // how many of pending that state has had
	// unpooled has, by their hashes, the payloads that this state has accepted, and whose clients were told to retry.
	// The application would refuse them as repetitions.
	unpooled map[[sha256.Size]byte]*block.Tx
}

type pendingTx struct {
	tx     *block.Tx // nil: it was removed
	height uint64    // of its block; 0: none is known
	// passed means that Check has accepted it. Others must not get a Recheck, which trusts their signatures.
	passed bool
	// alone means that a call with it has failed, so it shares no call with others.
	alone bool
}

// Pooled is called before Run with the transactions of the pool's journal.
func (r *Runner) Pooled(txs []*block.Tx) {
	if _, ok := r.cfg.App.(Foreign); !ok {
		return
	}
	for _, t := range txs {
		if t.Kind == block.KindPayload {
			r.checked.append(t, false)
		}
	}
}

// NotPooled is called for a transaction that the pool has not taken, by the caller that has received its acceptance. Check then accepts its
// payload once more.
func (r *Runner) NotPooled(t *block.Tx) {
	c := &r.checked
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.remove(t.ID()) {
		c.addUnpooled(t)
	}
}

func (c *checked) append(t *block.Tx, passed bool) {
	if c.byID == nil {
		c.byID = map[block.ID]*pendingTx{}
	}
	p := &pendingTx{tx: t, passed: passed}
	c.pending, c.byID[t.ID()] = append(c.pending, p), p
}

func (c *checked) remove(id block.ID) bool {
	p := c.byID[id]
	if p != nil {
		p.tx = nil
		delete(c.byID, id)
	}
	return p != nil
}

func (c *checked) addUnpooled(t *block.Tx) {
	if c.unpooled == nil {
		c.unpooled = map[[sha256.Size]byte]*block.Tx{}
	}
	if len(c.unpooled) < maxUnpooled {
		c.unpooled[sha256.Sum256(t.Payload)] = t.Clone()
	}
}

// uncounted returns the transactions that the application has not accepted yet, with their indexes.
func (c *checked) uncounted(txs []*block.Tx) (fresh []*block.Tx, indexes []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, t := range txs {
		if c.byID[t.ID()] == nil && (len(c.unpooled) == 0 || c.unpooled[sha256.Sum256(t.Payload)] == nil) {
			fresh, indexes = append(fresh, t), append(indexes, i)
		}
	}
	return fresh, indexes
}

// add records the accepted transactions of a check, after all pending ones have been sent.
func (c *checked) add(txs []*block.Tx, list []app.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, t := range txs {
		if list[i].Code == 0 && c.byID[t.ID()] == nil {
			if c.append(t.Clone(), true); len(c.unpooled) > 0 {
				delete(c.unpooled, sha256.Sum256(t.Payload))
			}
		}
	}
	c.sent = len(c.pending)
}

// isBehind reports whether a state of Check lacks pending transactions.
func (c *checked) isBehind(state uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return state != 0 && len(c.byID) > 0 && (state != c.state || c.sent < len(c.pending))
}

// nextUnit returns the next pending transactions for a state of Check, and whether they have passed a check. They then count as sent.
func (c *checked) nextUnit(state uint64) (txs []*block.Tx, passed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if state != c.state {
		c.state, c.sent, c.unpooled = state, 0, nil
	}
	for alone := false; c.sent < len(c.pending) && len(txs) < checkUnit; c.sent++ {
		p := c.pending[c.sent]
		if p.tx == nil {
			continue
		}
		if len(txs) > 0 && (p.passed != passed || p.alone || alone) {
			break
		}
		txs, passed, alone = append(txs, p.tx), p.passed, p.alone
	}
	return txs, passed
}

// fail records that the call with the last unit has failed. The application may not have seen all its transactions, so each is sent again,
// alone. One that fails alone counts as sent, or it could keep all new ones out.
func (c *checked) fail(txs []*block.Tx) {
	if len(txs) == 1 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range txs {
		if p := c.byID[t.ID()]; p != nil {
			p.alone, c.sent = true, min(c.sent, slices.Index(c.pending, p))
		}
	}
}

// pass records the results of a unit. A transaction that fails stays pending: other peers have it, so a block will.
func (c *checked) pass(txs []*block.Tx, list []app.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, t := range txs {
		if p := c.byID[t.ID()]; p != nil && list[i].Code == 0 {
			p.passed = true
		}
	}
}

// isOver reports whether no block above a height can have a transaction. It asks the ledger, since the runner does not see every block
// being committed: the answer to a Commit may be lost, and a state may be copied. That can wait until a replay has ended.
func (r *Runner) isOver(p *pendingTx, height uint64, isReplay bool) bool {
	if p.height == 0 && !isReplay {
		if committed, _ := r.cfg.Ledger.Committed(p.tx); committed {
			place, _ := r.cfg.Ledger.FindTx(p.tx.ID())
			p.height = max(place.Height, 1) // 1: its block is deleted
		}
	}
	return cmp.Or(p.height, p.tx.Expiry) <= height || r.cfg.Dropped != nil && r.cfg.Dropped(p.tx.ID())
}

// afterBlock removes the transactions that a committed block has, and those that no later one can have.
func (c *checked) afterBlock(b *block.Block, isOver func(*pendingTx) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unpooled, c.sent = nil, 0; len(c.pending) == 0 {
		return
	}
	for _, t := range b.Txs {
		c.remove(t.ID())
	}
	c.pending = slices.DeleteFunc(c.pending, func(p *pendingTx) bool {
		return p.tx == nil || isOver(p) && c.remove(p.tx.ID())
	})
}
