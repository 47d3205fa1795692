package dissemination

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// A peer whose ledger begins at a chain summary fetches older blocks, down to what ledger.Keep says. It does so span by span: see ledger.Backfill.
// For each span it needs the summary at the height below. Package catchup requests both while the peer has nothing else to catch up with.

const (
	// backfillInterval is the time between two looks at whether there are old blocks to fetch (a guess).
	backfillInterval = 5 * time.Second
	// catchupInterval is the same while this peer has not caught up, or has no neighbour with old blocks.
	catchupInterval = time.Second
)

// backfiller fetches old blocks and transaction IDs, in a goroutine of its own.
type backfiller struct {
	*env
	view *chainView

	joined    chan struct{}       // receives a value when the ledger has begun at a chain summary
	stalled   chan struct{}       // receives a value when the core has given up
	snapshots chan *snapshotPages // the verified summary
	blocks    chan *oldBlock      // old blocks, in any order; it has room for all blocks that the core keeps

	span       atomic.Pointer[Backfill] // nil: this peer fetches no old blocks
	missing    atomic.Uint64            // see MissingBlock
	lacksLists atomic.Bool              // no neighbour has sent the transaction IDs that the ledger needs
}

// oldBlock is a block below the ledger's first one, or only its list.
type oldBlock struct {
	from    wire.PeerID
	height  uint64
	checked *chain.Checked // nil: list is set
	list    *ledger.TxList
}

func newBackfiller(e *env, view *chainView) *backfiller {
	return &backfiller{
		env: e, view: view, joined: make(chan struct{}, 1), stalled: make(chan struct{}, 1),
		snapshots: make(chan *snapshotPages, 1), blocks: make(chan *oldBlock, catchup.MaxBackfillBlocks),
	}
}

// signal sends a value to a channel, unless one waits there already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// clear removes what belongs to earlier requests. Only the loop may call it, since it is the only sender.
func (bf *backfiller) clear() {
	for len(bf.stalled) > 0 {
		<-bf.stalled
	}
	for len(bf.snapshots) > 0 {
		<-bf.snapshots
	}
	for len(bf.blocks) > 0 {
		<-bf.blocks
	}
}

// Backfill describes the old blocks that a peer fetches.
type Backfill struct {
	First, Last uint64 // heights of the span's first and last block; zero: the peer fetches no old blocks
	Height      uint64 // of the last block so far
	// Missing is set if the peer should have older blocks, and no neighbour has them.
	Missing bool
}

// String describes the progress in a few words. It returns "" if the peer fetches no old blocks.
func (b Backfill) String() string {
	switch {
	case b.Missing:
		return "this peer should keep older blocks, and no neighbour has them"
	case b.First == 0:
		return ""
	}
	done, all := b.Height+1-b.First, b.Last+1-b.First
	return fmt.Sprintf("fetching the blocks %d to %d: %d %%", b.First, b.Last, 100*done/all)
}

// Backfill returns how far this peer has fetched old blocks.
func (d *Driver) Backfill() Backfill { return *cmp.Or(d.backfiller.span.Load(), &Backfill{}) }

// MissingBlock returns the height of an old block that this peer should have, and that no neighbour has. If there is none, it returns zero.
func (d *Driver) MissingBlock() uint64 { return d.backfiller.missing.Load() }

// run fetches old blocks.
func (bf *backfiller) run(ctx context.Context) error {
	l := bf.cfg.Ledger
	var due <-chan time.Time
	if l.Base() > l.FirstHeight() {
		due = time.After(0)
	}
	for failed := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-bf.joined:
		case <-due:
		}
		err := bf.backfill(ctx)
		due = time.After(backfillInterval)
		switch {
		case errors.Is(err, ledger.ErrClosed) || ctx.Err() != nil:
			return nil
		case errors.Is(err, errNotYet):
			due = time.After(catchupInterval)
			continue
		case err != nil && !failed:
			bf.log.Error("cannot fetch old blocks", "err", err)
		}
		failed = err != nil
		if l.Base() == l.FirstHeight() {
			due = nil
		}
	}
}

// errNotYet means that this peer has not caught up, or that no neighbour can send old blocks.
var errNotYet = errors.New("not yet")

// errStalled means that no neighbour sends the next old block.
var errStalled = errors.New("no neighbour sends the next old block")

// backfill fetches missing transaction IDs, and then spans, until there is nothing to fetch now.
func (bf *backfiller) backfill(ctx context.Context) error {
	for {
		if err := bf.fetchTxLists(ctx); err != nil {
			return err
		}
		b, err := bf.nextSpan(ctx)
		if b == nil || err != nil {
			return err
		}
		err = bf.fillSpan(ctx, b)
		if isOtherChain(err) {
			bf.inLoop(func(l *loop, _ time.Time) { l.core.BackfillRefused() })
		}
		if err != nil {
			return err
		}
	}
}

// isOtherChain reports whether an error means that a span has signed blocks that are not in this peer's chain.
func isOtherChain(err error) bool {
	return errors.Is(err, ledger.ErrInvalid) || errors.Is(err, ledger.ErrFork) || errors.Is(err, chain.ErrHeader) || errors.Is(err, ledger.ErrOtherChain)
}

// nextSpan returns the next span to fetch, or nil if there is none now.
func (bf *backfiller) nextSpan(ctx context.Context) (*ledger.Backfill, error) {
	l := bf.cfg.Ledger
	if p := bf.view.progress.Load(); p.Behind || p.Joining {
		return nil, errNotYet
	}
	if b, err := l.ResumeBackfill(); b != nil || err != nil {
		return b, err
	}
	available := bf.firstBackfill()
	if available == 0 {
		return nil, errNotYet
	}
	now := time.Now()
	first, err := l.BackfillFrom(available, now)
	if err == nil && first == 0 {
		_, err = bf.noteMissing(now, l.Base()-1)
	}
	if first == 0 || err != nil {
		return nil, err
	}
	if first == l.FirstHeight() {
		return l.StartBackfill(nil, nil)
	}
	s, err := bf.fetchOldSnapshot(ctx, first-1)
	if err != nil {
		return nil, err
	}
	return l.StartBackfill(s.complete, s.state)
}

// firstBackfill returns the lowest height from which on neighbours can send old blocks, or zero.
func (bf *backfiller) firstBackfill() (height uint64) {
	bf.inLoop(func(l *loop, _ time.Time) { height = l.core.FirstBackfill() })
	return height
}

// noteMissing records and reports whether this peer should have older blocks, although none of its neighbours has the one at a height.
func (bf *backfiller) noteMissing(now time.Time, height uint64) (isMissing bool, err error) {
	l := bf.cfg.Ledger
	wanted, err := l.BackfillFrom(l.FirstHeight(), now)
	if isMissing = wanted > 0; !isMissing {
		height = 0
	} else if s := bf.span.Load(); s == nil || !s.Missing {
		bf.log.Warn("no neighbour has the older blocks that this peer should keep", "below_height", l.Base(), "keep", l.Keep())
	}
	bf.missing.Store(height)
	bf.span.Store(&Backfill{Missing: isMissing})
	return isMissing, err
}

// leaveStalled closes a span whose next block no neighbour sends. It deletes the span if neighbours can send a shorter one, or if the ledger
// needs none any more.
func (bf *backfiller) leaveStalled(b *ledger.Backfill) error {
	now := time.Now()
	if available := bf.firstBackfill(); available > 0 {
		if first, err := bf.cfg.Ledger.BackfillFrom(available, now); first > 0 && err == nil {
			return b.Discard()
		}
	}
	if isMissing, err := bf.noteMissing(now, b.Tip()+1); isMissing || err != nil {
		return errors.Join(err, b.Close())
	}
	return b.Discard()
}

// fetchOldSnapshot returns the chain summary at a height below the ledger's first block. The error is errNotYet if no neighbour sends it.
func (bf *backfiller) fetchOldSnapshot(ctx context.Context, height uint64) (*snapshotPages, error) {
	rules, err := bf.cfg.Ledger.RulesBelow(height)
	if err != nil {
		return nil, fmt.Errorf("reading the rules at height %d: %w", height, err)
	}
	bf.inLoop(func(l *loop, now time.Time) {
		l.backfiller.clear()
		l.oldSnapshotPages = &snapshotPages{state: rules}
		l.core.BackfillSnapshot(now, height)
	})
	defer bf.inLoop(func(l *loop, _ time.Time) { l.core.StopBackfill() })
	select {
	case s := <-bf.snapshots:
		return s, nil
	case <-bf.stalled:
		return nil, errNotYet
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// fillSpan fetches the blocks of a span, and adds the span to the ledger. If ctx ends before, the span can be resumed.
func (bf *backfiller) fillSpan(ctx context.Context, b *ledger.Backfill) error {
	l := bf.cfg.Ledger
	showProgress := func() {
		bf.missing.Store(0)
		bf.span.Store(&Backfill{First: b.First(), Last: b.Last(), Height: b.Tip()})
	}
	if isRetry := bf.missing.Load() == b.Tip()+1; !isRetry {
		bf.log.Info("fetching old blocks", "from_height", b.First(), "to_height", b.Last(), "has", b.Tip()+1-b.First())
		showProgress()
	}
	begun, received := time.Now(), map[uint64]*oldBlock{}
	bf.inLoop(func(l *loop, now time.Time) {
		l.backfiller.clear()
		l.core.Backfill(now, b.Tip(), b.Last())
	})
	defer bf.inLoop(func(l *loop, _ time.Time) { l.core.StopBackfill() })
	for b.Tip() < b.Last() {
		err := bf.awaitOldBlock(ctx, b.Tip()+1, received)
		if errors.Is(err, errStalled) {
			return bf.leaveStalled(b)
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
		var next []*chain.Checked
		for height := b.Tip() + 1; received[height] != nil; height++ {
			next = append(next, received[height].checked)
			delete(received, height)
		}
		err = b.Commit(next)
		wasPruned := l.Base() != b.Last()+1 // the span would leave a gap
		if wasPruned || isOtherChain(err) {
			bf.span.Store(nil)
			return errors.Join(err, b.Discard())
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
		showProgress()
		tip := b.Tip()
		bf.inLoop(func(l *loop, now time.Time) { l.core.BackfillCommitted(now, tip) })
	}
	bf.span.Store(nil)
	if err := b.Finish(); err != nil {
		return err
	}
	bf.log.Info("fetched old blocks", "from_height", b.First(), "to_height", b.Last(), "took", time.Since(begun).Round(time.Millisecond))
	return nil
}

// awaitOldBlock waits until received has the old block at a height, and all others that have arrived. The error is errStalled if the core has
// given up, and errNotYet if the ledger has begun at another chain summary.
func (bf *backfiller) awaitOldBlock(ctx context.Context, height uint64, received map[uint64]*oldBlock) error {
	for received[height] == nil || len(bf.blocks) > 0 {
		select {
		case b := <-bf.blocks:
			received[b.height] = b
		case <-bf.stalled:
			return errStalled
		case <-bf.joined:
			return errNotYet
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// isOld reports whether a request is for old blocks, or for the chain summary below them.
func (v *chainView) isOld(m *message.GetRange) bool {
	l := v.cfg.Ledger
	return l.Tip().Height >= l.FirstHeight() && m.Upto < l.Base()
}

// errOtherRules means that an old header names other rules than this peer has for its height. The sender may be honest: a former
// orderer can sign a genuine change again at another height, and put that block into the chain summary at which this peer has begun.
var errOtherRules = errors.New("an old header names other rules")

// checkOldRules returns errOtherRules unless an old header names the rules that this peer has for its height.
func (v *chainView) checkOldRules(h *block.Header) error {
	if rules, _ := v.cfg.Ledger.State().RulesAt(h.Height); h.Params != rules.Number {
		return errOtherRules
	}
	return nil
}

// addOldPage verifies the chain summary below old blocks.
func (v *chainView) addOldPage(p *snapshotPages, raw []byte, height uint64) (*snapshotPages, error) {
	if page, err := chain.DecodeSnapshot(raw); err == nil && v.checkOldRules(&page.Last.Header) != nil {
		return nil, errOtherRules
	}
	return p.add(raw, height)
}

// checkOldBlock decodes and checks an old block. Since the ledger has all closing blocks, any error but errOtherRules is the sender's fault.
func (v *chainView) checkOldBlock(raw []byte, height uint64) (*chain.Checked, error) {
	b, seal, err := block.DecodeSealed(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	if err := v.checkOldRules(&b.Header); err != nil {
		return nil, err
	}
	rules, _ := v.cfg.Ledger.State().RulesAt(height)
	if b.Height != height || rules.NeedsSealFor(&b.Header) && seal == nil {
		return nil, fmt.Errorf("%w: block at height %d sent as height %d, with a seal: %v", wire.ErrMalformed, b.Height, height, seal != nil)
	}
	// The span is accepted only if it ends with the parent of a block that the orderers have signed. So the signatures of transactions need
	// no second check.
	return rules.CheckSealed(b, seal, chain.Verified{Tx: alwaysVerified})
}

// handleOldBlock passes a valid old block, or its list, to the backfiller if the core keeps it.
func (l *loop) handleOldBlock(now time.Time, requestID uint32, b *oldBlock, bytes int) {
	if l.core.OldBlock(now, b.from, requestID, b.height, bytes) {
		l.backfiller.blocks <- b // never blocks: see backfiller.blocks
	}
}

// handleOldSnapshot passes a valid chain summary to the backfiller if the core has requested it.
func (l *loop) handleOldSnapshot(from wire.PeerID, requestID uint32, p *snapshotPages) {
	if p.complete != nil && l.core.OldSnapshot(from, requestID, p.state.Tip.Height) {
		l.backfiller.snapshots <- p // never blocks: the core wants only one
	}
}
