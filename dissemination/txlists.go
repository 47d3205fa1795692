package dissemination

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"grapevine/block"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// A peer whose ledger begins at a chain summary with fewer than max_lifetime blocks above it lacks the IDs of unexpired transactions. It fetches
// them before any old blocks, whatever ledger.Keep says, from the highest missing block down: see ledger.TxList. Until then it refuses the
// transactions that may be among them.

const (
	// maxListBlocks and maxListIDs bound the lists that are fetched at once. They stay in memory until the highest one has arrived, since each is
	// verified by the one above it.
	maxListBlocks = 256
	maxListIDs    = 1 << 20
)

// MissingTxIDs returns an error while this peer cannot tell whether a transaction is in the chain already.
func (d *Driver) MissingTxIDs() error { return d.backfiller.missingTxIDs() }

func (bf *backfiller) missingTxIDs() error {
	first, last := bf.cfg.Ledger.MissingTxLists()
	switch {
	case last == 0:
		return nil
	case bf.lacksLists.Load():
		return fmt.Errorf("this peer lacks the transaction IDs of the blocks %d to %d, and no neighbour has them: connect a peer that has them (bootstrap), or import these blocks from an archive", first, last)
	}
	return fmt.Errorf("this peer catches up: it lacks the transaction IDs of the blocks %d to %d", first, last)
}

// checkUncommitted returns an error if a transaction may be in a block whose transactions this peer does not know.
func (v *chainView) checkUncommitted(t *block.Tx) error {
	_, last := v.cfg.Ledger.MissingTxLists()
	if last == 0 || t.Kind == block.KindConfig { // the rules tell whether a change is committed
		return nil
	}
	if t.Expiry > v.cfg.Ledger.State().LatestExpiry(last) {
		return nil
	}
	return refusal.With(refusal.CatchingUp, fmt.Errorf("transaction %s may be in the chain already, and this peer does not yet have the transaction IDs that would tell: submit the same bytes again later, or to another peer", t.ID().Short()))
}

// fetchTxLists fetches transaction IDs until the ledger has those of all unexpired transactions.
func (bf *backfiller) fetchTxLists(ctx context.Context) error {
	l, received := bf.cfg.Ledger, map[uint64]*oldBlock{}
	for {
		first, last := l.MissingTxLists()
		if last == 0 {
			if bf.lacksLists.Swap(false) {
				bf.missing.Store(0)
			}
			return nil
		}
		p := bf.view.progress.Load()
		expireSoon := p.ChainHeight > l.Tip().Height+last-first // with the blocks that are on their way
		if p.Behind || expireSoon {
			return errNotYet
		}
		rules, _ := l.State().RulesAt(last)
		blocks := min(max(maxListIDs/rules.Limits.MaxBlockTxs, 1), maxListBlocks)
		err := bf.addTxLists(ctx, last+1-min(uint64(blocks), last+1-first), last, received)
		if errors.Is(err, errStalled) { // no neighbour has sent the next transaction IDs
			_, last = l.MissingTxLists()
			bf.missing.Store(last)
			if last > 0 && !bf.lacksLists.Swap(true) {
				bf.log.Warn("no neighbour has the IDs of recent transactions", "err", bf.missingTxIDs())
			}
			return errNotYet
		}
		if err != nil {
			return err
		}
	}
}

// addTxLists fetches the highest lists between two heights that received lacks, and adds as many to the ledger as are valid. The others stay
// in received, unless their sender has sent a false one. So a forgery costs only its own answers.
func (bf *backfiller) addTxLists(ctx context.Context, first, last uint64, received map[uint64]*oldBlock) error {
	maps.DeleteFunc(received, func(height uint64, _ *oldBlock) bool { return height < first || height >= last })
	for height := range received {
		first = max(first, height+1)
	}
	bf.inLoop(func(l *loop, now time.Time) {
		l.backfiller.clear()
		l.core.BackfillIDs(now, first-1, last)
	})
	fetchErr := bf.collectTxLists(ctx, first, last, received)
	bf.inLoop(func(l *loop, _ time.Time) { l.core.StopBackfill() })
	lowest := last + 1
	for received[lowest-1] != nil {
		lowest--
	}
	var lists []*ledger.TxList
	for height := lowest; height <= last; height++ {
		lists = append(lists, received[height].txList())
	}
	added, err := bf.cfg.Ledger.AddTxLists(lists, bf.removeFromPool)
	if err != nil {
		return err
	}
	if added < len(lists) { // not penalized: the neighbour may be on a branch that the administrators have left out
		from := received[last-uint64(added)].from
		bf.inLoop(func(l *loop, now time.Time) { l.core.OldBlockRefused(now, from) })
		maps.DeleteFunc(received, func(_ uint64, b *oldBlock) bool { return b.from == from })
	}
	if added > 0 && bf.cfg.Ledger.KnowsUnexpired() {
		bf.log.Info("fetched the IDs of all unexpired transactions", "from_height", last+1-uint64(added))
	}
	return fetchErr
}

// collectTxLists waits for the lists between two heights, and adds them to received.
func (bf *backfiller) collectTxLists(ctx context.Context, first, last uint64, received map[uint64]*oldBlock) error {
	for next := first; next <= last; {
		if err := bf.awaitOldBlock(ctx, next, received); err != nil {
			return err
		}
		for ; next <= last && received[next] != nil; next++ {
			received[next].txList()
		}
		committed := next - 1
		bf.inLoop(func(l *loop, now time.Time) { l.core.BackfillCommitted(now, committed) })
	}
	return nil
}

// txList returns the block's list, and frees its body.
func (b *oldBlock) txList() *ledger.TxList {
	if b.list == nil {
		b.list, b.checked = &ledger.TxList{Header: b.checked.Block.SignedHeader, IDs: b.checked.Block.TxIDs()}, nil
	}
	return b.list
}

// removeFromPool removes the transactions of an old block from the pool, which may have them from its journal or from before the chain summary.
func (bf *backfiller) removeFromPool(list *ledger.TxList) {
	var committed []*block.Tx
	for _, id := range list.IDs {
		if t, ok := bf.cfg.Pool.Get(id); ok {
			committed = append(committed, t)
		}
	}
	if len(committed) > 0 {
		bf.cfg.Pool.Committed(time.Now(), list.Header.Height, committed)
	}
}

// readTxLists returns the encoded lists that a peer has requested, as far as this peer has them.
func (sv *server) readTxLists(m *message.GetRange, tip uint64) [][]byte {
	lists, err := sv.cfg.Ledger.TxLists(m.From, min(m.Upto, tip), min(m.MaxBytes, catchup.MaxBytes))
	if err != nil && !errors.Is(err, ledger.ErrClosed) {
		sv.log.Error("reading blocks to serve them", "from", m.From, "upto", m.Upto, "err", err)
	}
	return lists
}

// checkTxList decodes a list that was sent for a height. The ledger verifies its header.
func (v *chainView) checkTxList(raw []byte, height uint64) (*ledger.TxList, error) {
	list, err := ledger.DecodeTxList(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	rules, _ := v.cfg.Ledger.State().RulesAt(height)
	if list.Header.Height != height || len(list.IDs) > rules.Limits.MaxBlockTxs {
		if err := v.checkOldRules(&list.Header.Header); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: %d transaction IDs at height %d, sent as height %d", wire.ErrMalformed, len(list.IDs), list.Header.Height, height)
	}
	return list, nil
}
