package dissemination

import (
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

// A peer whose ledger begins at a snapshot fetches older blocks, down to what ledger.Keep says. It does so span by span: see ledger.Backfill.
// For each span it needs the snapshot at the height below. Package catchup requests both while the peer has nothing else to catch up with.

const (
	// backfillInterval is the time between two looks at whether there are old blocks to fetch (a guess).
	backfillInterval = 5 * time.Second
	// catchupInterval is the same while this peer has not caught up, or has no neighbour with old blocks.
	catchupInterval = time.Second
)

// backfiller is the state of a driver for old blocks.
type backfiller struct {
	joined    chan struct{}       // receives a value when the ledger has begun at a snapshot
	stalled   chan struct{}       // receives a value when the core has given up
	snapshots chan *snapshotPages // the verified snapshot
	blocks    chan *oldBlock      // old blocks, in any order; it has room for all blocks that the core keeps

	missing    atomic.Uint64 // see MissingBlock
	lacksLists atomic.Bool   // no neighbour has sent the transaction IDs that the ledger needs
}

// oldBlock is a block below the ledger's first one, or only its list.
type oldBlock struct {
	from    wire.PeerID
	height  uint64
	checked *chain.Checked // nil: list is set
	list    *ledger.TxList
}

func newBackfiller() *backfiller {
	return &backfiller{
		joined: make(chan struct{}, 1), stalled: make(chan struct{}, 1),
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
func (b *backfiller) clear() {
	for len(b.stalled) > 0 {
		<-b.stalled
	}
	for len(b.snapshots) > 0 {
		<-b.snapshots
	}
	for len(b.blocks) > 0 {
		<-b.blocks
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
func (d *Driver) Backfill() Backfill {
	if b := d.backfillProgress.Load(); b != nil {
		return *b
	}
	return Backfill{}
}

// MissingBlock returns the height of an old block that this peer should have, and that no neighbour has. If there is none, it returns zero.
func (d *Driver) MissingBlock() uint64 { return d.backfiller.missing.Load() }

// backfillLoop fetches old blocks.
func (d *Driver) backfillLoop(ctx context.Context) error {
	l := d.cfg.Ledger
	var due <-chan time.Time
	if l.Base() > l.FirstHeight() {
		due = time.After(0)
	}
	for failed := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-d.backfiller.joined:
		case <-due:
		}
		err := d.backfill(ctx)
		due = time.After(backfillInterval)
		switch {
		case errors.Is(err, ledger.ErrClosed) || ctx.Err() != nil:
			return nil
		case errors.Is(err, errNotYet):
			due = time.After(catchupInterval)
			continue
		case err != nil && !failed:
			d.log.Error("cannot fetch old blocks", "err", err)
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

// isCatchingUp reports whether this peer needs a snapshot or more new blocks than gap, which come before old ones.
func (d *Driver) isCatchingUp(gap uint64) bool {
	p := d.Progress()
	return p.Joining || p.Confirmed > d.cfg.Ledger.Tip().Height+gap
}

// backfill fetches missing transaction IDs, and then spans, until there is nothing to fetch now.
func (d *Driver) backfill(ctx context.Context) error {
	for {
		if err := d.fetchTxLists(ctx); err != nil {
			return err
		}
		b, err := d.nextSpan(ctx)
		if b == nil || err != nil {
			return err
		}
		err = d.fillSpan(ctx, b)
		if isOtherChain(err) {
			d.inLoop(func(l *loop, _ time.Time) { l.core.BackfillRefused() })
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
func (d *Driver) nextSpan(ctx context.Context) (*ledger.Backfill, error) {
	l := d.cfg.Ledger
	if d.isCatchingUp(CatchupGap) {
		return nil, errNotYet
	}
	if b, err := l.ResumeBackfill(); b != nil || err != nil {
		return b, err
	}
	available := d.firstBackfill()
	if available == 0 {
		return nil, errNotYet
	}
	now := time.Now()
	first, err := l.BackfillFrom(available, now)
	if err == nil && first == 0 {
		_, err = d.noteMissing(now, l.Base()-1)
	}
	if first == 0 || err != nil {
		return nil, err
	}
	if first == l.FirstHeight() {
		return l.StartBackfill(nil, nil)
	}
	s, err := d.fetchOldSnapshot(ctx, first-1)
	if err != nil {
		return nil, err
	}
	return l.StartBackfill(s.complete, s.state)
}

// firstBackfill returns the lowest height from which on neighbours can send old blocks, or zero.
func (d *Driver) firstBackfill() (height uint64) {
	d.inLoop(func(l *loop, _ time.Time) { height = l.core.FirstBackfill() })
	return height
}

// noteMissing records and reports whether this peer should have older blocks, although none of its neighbours has the one at a height.
func (d *Driver) noteMissing(now time.Time, height uint64) (isMissing bool, err error) {
	l := d.cfg.Ledger
	wanted, err := l.BackfillFrom(l.FirstHeight(), now)
	if isMissing = wanted > 0; !isMissing {
		height = 0
	} else if !d.Backfill().Missing {
		d.log.Warn("no neighbour has the older blocks that this peer should keep", "below_height", l.Base(), "keep", l.Keep())
	}
	d.backfiller.missing.Store(height)
	d.backfillProgress.Store(&Backfill{Missing: isMissing})
	return isMissing, err
}

// leaveStalled closes a span whose next block no neighbour sends. It deletes the span if neighbours can send a shorter one, or if the ledger
// needs none any more.
func (d *Driver) leaveStalled(b *ledger.Backfill) error {
	now := time.Now()
	if available := d.firstBackfill(); available > 0 {
		if first, err := d.cfg.Ledger.BackfillFrom(available, now); first > 0 && err == nil {
			return b.Discard()
		}
	}
	if isMissing, err := d.noteMissing(now, b.Tip()+1); isMissing || err != nil {
		return errors.Join(err, b.Close())
	}
	return b.Discard()
}

// fetchOldSnapshot returns the snapshot at a height below the ledger's first block. The error is errNotYet if no neighbour sends it.
func (d *Driver) fetchOldSnapshot(ctx context.Context, height uint64) (*snapshotPages, error) {
	rules, err := d.cfg.Ledger.RulesBelow(height)
	if err != nil {
		return nil, fmt.Errorf("reading the rules at height %d: %w", height, err)
	}
	d.inLoop(func(l *loop, now time.Time) {
		l.backfiller.clear()
		l.oldSnapshotPages = &snapshotPages{state: rules}
		l.core.BackfillSnapshot(now, height)
	})
	defer d.inLoop(func(l *loop, _ time.Time) { l.core.StopBackfill() })
	select {
	case s := <-d.backfiller.snapshots:
		return s, nil
	case <-d.backfiller.stalled:
		return nil, errNotYet
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// fillSpan fetches the blocks of a span, and adds the span to the ledger. If ctx ends before, the span can be resumed.
func (d *Driver) fillSpan(ctx context.Context, b *ledger.Backfill) error {
	l := d.cfg.Ledger
	showProgress := func() {
		d.backfiller.missing.Store(0)
		d.backfillProgress.Store(&Backfill{First: b.First(), Last: b.Last(), Height: b.Tip()})
	}
	if isRetry := d.MissingBlock() == b.Tip()+1; !isRetry {
		d.log.Info("fetching old blocks", "from_height", b.First(), "to_height", b.Last(), "has", b.Tip()+1-b.First())
		showProgress()
	}
	begun, received := time.Now(), map[uint64]*oldBlock{}
	d.inLoop(func(l *loop, now time.Time) {
		l.backfiller.clear()
		l.core.Backfill(now, b.Tip(), b.Last())
	})
	defer d.inLoop(func(l *loop, _ time.Time) { l.core.StopBackfill() })
	for b.Tip() < b.Last() {
		err := d.awaitOldBlock(ctx, b.Tip()+1, received)
		if errors.Is(err, errStalled) {
			return d.leaveStalled(b)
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
			d.backfillProgress.Store(nil)
			return errors.Join(err, b.Discard())
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
		showProgress()
		tip := b.Tip()
		d.inLoop(func(l *loop, now time.Time) { l.core.BackfillCommitted(now, tip) })
	}
	d.backfillProgress.Store(nil)
	if err := b.Finish(); err != nil {
		return err
	}
	d.log.Info("fetched old blocks", "from_height", b.First(), "to_height", b.Last(), "took", time.Since(begun).Round(time.Millisecond))
	return nil
}

// awaitOldBlock waits until received has the old block at a height, and all others that have arrived. The error is errStalled if the core has
// given up, and errNotYet if the ledger has begun at another snapshot.
func (d *Driver) awaitOldBlock(ctx context.Context, height uint64, received map[uint64]*oldBlock) error {
	for received[height] == nil || len(d.backfiller.blocks) > 0 {
		select {
		case b := <-d.backfiller.blocks:
			received[b.height] = b
		case <-d.backfiller.stalled:
			return errStalled
		case <-d.backfiller.joined:
			return errNotYet
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// isOld reports whether a request is for old blocks, or for the snapshot below them.
func (d *Driver) isOld(m *message.GetRange) bool {
	l := d.cfg.Ledger
	return l.Tip().Height >= l.FirstHeight() && m.Upto < l.Base()
}

// errOtherRules means that an old header names other rules than this peer has for its height. The sender may be honest: a former
// orderer can sign a genuine change again at another height, and put that block into the snapshot at which this peer has begun.
var errOtherRules = errors.New("an old header names other rules")

// checkOldRules returns errOtherRules unless an old header names the rules that this peer has for its height.
func (d *Driver) checkOldRules(h *block.Header) error {
	if rules, _ := d.cfg.Ledger.State().RulesAt(h.Height); h.Params != rules.Number {
		return errOtherRules
	}
	return nil
}

// addOldPage verifies the snapshot below old blocks.
func (d *Driver) addOldPage(p *snapshotPages, raw []byte, height uint64) (*snapshotPages, error) {
	if page, err := chain.DecodeSnapshot(raw); err == nil && d.checkOldRules(&page.Last.Header) != nil {
		return nil, errOtherRules
	}
	return p.add(raw, height)
}

// checkOldBlock decodes and checks an old block. Since the ledger has all closing blocks, any error but errOtherRules is the sender's fault.
func (d *Driver) checkOldBlock(raw []byte, height uint64) (*chain.Checked, error) {
	b, seal, err := block.DecodeSealed(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	if err := d.checkOldRules(&b.Header); err != nil {
		return nil, err
	}
	rules, _ := d.cfg.Ledger.State().RulesAt(height)
	if b.Height != height || rules.NeedsSealFor(&b.Header) && seal == nil {
		return nil, fmt.Errorf("%w: block at height %d sent as height %d, with a seal: %v", wire.ErrMalformed, b.Height, height, seal != nil)
	}
	// The span is accepted only if it ends with the parent of a block that the orderers have signed. So the signatures of transactions need
	// no second check.
	return rules.CheckSealed(b, seal, chain.Verified{Tx: alwaysVerified})
}

// handleOldBlock passes a valid old block to backfillLoop if the core keeps it.
func (l *loop) handleOldBlock(now time.Time, from wire.PeerID, requestID uint32, c *chain.Checked) {
	if b := c.Block; l.core.OldBlock(now, from, requestID, b.Height, int(b.BodySize)) {
		l.backfiller.blocks <- &oldBlock{from: from, height: b.Height, checked: c} // never blocks: see backfiller.blocks
	}
}

// handleOldSnapshot passes a valid snapshot to backfillLoop if the core has requested it.
func (l *loop) handleOldSnapshot(from wire.PeerID, requestID uint32, p *snapshotPages) {
	if p.complete != nil && l.core.OldSnapshot(from, requestID, p.state.Tip.Height) {
		l.backfiller.snapshots <- p // never blocks: the core wants only one
	}
}
