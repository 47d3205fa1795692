package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/dissemination"
	"grapevine/internal/files/diskwatch"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

const (
	// progressInterval is the interval at which a node that catches up measures how fast it does.
	progressInterval = time.Second
	// progressLogEvery is the number of progressIntervals between two log lines.
	progressLogEvery = 10
	// maxTipAge is the maximum age of the last block of a node that has certainly caught up. Blocks that are younger arrive
	// within seconds (a guess).
	maxTipAge = 10 * time.Second
	// minorityClaimFor is how long the height of a few neighbours counts while no block arrives, as at an orderer's start.
	minorityClaimFor = 30 * time.Second
)

var errHeightUnknown = errors.New("this node does not know yet how long the chain is: it waits for the orderers' heights")

// catchupWatch finds out whether a node has caught up with the network.
type catchupWatch struct {
	*view
	driver  *dissemination.Driver
	disk    *diskwatch.Watch
	trusted uint64 // the height of Config.Trust
	isOff   bool   // the setting catchup is false
	// whyStranded says why the ledger does not skip blocks that no peer has. It is nil without an application.
	whyStranded func() error

	caughtUp    atomic.Bool               // see notCaughtUp
	hasRejoined atomic.Bool               // see cannotVoteYet
	connectedAt atomic.Pointer[time.Time] // when this node first had a neighbour; nil: it has had none
	start       atomic.Pointer[heightAt]  // where it began to fetch consecutive blocks; nil: not known yet
	grown       atomic.Pointer[heightAt]  // the ledger's tip, and since when this node has waited for the next block
	lastTarget  atomic.Pointer[heightAt]  // the chain's height when this node was last known to be behind; nil: never
}

// heightAt is a height at a time.
type heightAt struct {
	at     time.Time
	height uint64
}

// rate returns how many blocks a second the node has appended since then, or zero if that is not known yet.
func (s *heightAt) rate(now time.Time, height uint64) float64 {
	if s == nil || now.Sub(s.at) < progressInterval {
		return 0
	}
	return float64(height-s.height) / now.Sub(s.at).Seconds()
}

// notCaughtUp returns an error until the node has caught up for the first time since its start. Afterwards it returns nil: a node that
// falls behind still works, and a partition of the network must not make all nodes unready at once.
func (w *catchupWatch) notCaughtUp() error {
	if w.caughtUp.Load() {
		return nil
	}
	if err := w.host.NotAdmitted(); err != nil {
		return err
	}
	now, lastBlock := time.Now(), w.ledger.Tip()
	tip := lastBlock.Height
	if w.connectedAt.Load() == nil && len(w.host.Neighbours()) > 0 {
		w.connectedAt.CompareAndSwap(nil, &now)
	}
	target, known := w.chainHeight(now, tip)
	target = max(target, min(w.laterMember().Height, w.driver.Progress().Claimed)) // the claim ends when a request fails
	switch {
	case w.driver.Progress().Behind:
	case now.Sub(time.Unix(0, lastBlock.TimeNano)).Abs() <= maxTipAge: // the orderers have just signed it
		w.caughtUp.Store(true)
		return nil
	case !known:
		return errHeightUnknown
	case target <= tip+dissemination.CatchupGap:
		if last := w.lastTarget.Load(); last != nil && last.height > tip+dissemination.CatchupGap && !w.hasHeardSince(last.at) {
			return fmt.Errorf("this node catches up: it is at height %d of %d, and hears no other peer: check its network", tip, last.height)
		}
		w.caughtUp.Store(true)
		return nil
	}
	w.lastTarget.Store(&heightAt{now, target})
	if err := w.stuck(); err != nil {
		return err
	}
	p := w.driver.Progress()
	switch {
	case p.Joining && p.Snapshot == 0:
		return fmt.Errorf("this node catches up: it looks for a peer that sends a chain summary, and the chain has height %d", target)
	case p.Joining:
		return fmt.Errorf("this node catches up: it fetches the chain summary at height %d, and then the blocks up to height %d", p.Snapshot, target)
	}
	text := fmt.Sprintf("this node catches up: it is at height %d of %d", tip, target)
	if rate := w.start.Load().rate(now, tip); rate > 0 {
		left := time.Duration(float64(target-tip) / rate * float64(time.Second))
		text += fmt.Sprintf(", at %.0f blocks a second, and needs about %v", rate, left.Round(time.Second))
	}
	return w.explain(errors.New(text))
}

// hasHeardSince reports whether a neighbour has been heard after a time. Otherwise the own link may be why nobody sends the blocks.
func (w *catchupWatch) hasHeardSince(t time.Time) bool {
	return slices.ContainsFunc(w.host.Neighbours(), func(p wire.PeerID) bool { return w.host.Member(p).LastHeard.After(t) })
}

// firstAnswers is the time in which the first neighbours tell how long their chains are (a guess).
const firstAnswers = 2 * time.Second

// mayHaveOldRules reports whether this node may not know the present orderers, since it is not admitted, or behind. Such a node would take the
// network's first orderers for lost.
func (w *catchupWatch) mayHaveOldRules(now time.Time) bool {
	p, connectedAt := w.driver.Progress(), w.connectedAt.Load()
	isBehind := p.Behind || p.Joining || p.Target > w.ledger.Tip().Height+dissemination.CatchupGap
	isRemoved := w.ledger.State().AdmittedUntil(w.key) < math.MaxUint64
	return isBehind || isRemoved || connectedAt != nil && now.Sub(*connectedAt) < firstAnswers || w.host.NotAdmitted() != nil
}

// chainHeight returns a lower bound for the height of the network's chain. As many orderers as have to sign a block, this node
// included, have confirmed that the chain is not much longer. If too few orderers are alive, the neighbours' heights count, except for
// neighbours that have not sent the blocks that they claim to have. Shortly after the start, known is false if neither the orderers nor
// the neighbours tell that this node is behind.
func (w *catchupWatch) chainHeight(now time.Time, tip uint64) (height uint64, known bool) {
	rules := w.rules()
	var heights []uint64
	needed := rules.Threshold
	for _, key := range rules.Orderers {
		if key == w.key {
			needed--
			continue
		}
		m := w.host.Member(p2p.PeerIDFromKey(key))
		if isAlive := m.State == membership.Alive.String(); isAlive && (m.Neighbour || !m.LastHeard.IsZero()) {
			heights = append(heights, m.Height)
		}
	}
	begun := w.started
	if at := w.connectedAt.Load(); at != nil { // a newcomer may have waited until it was admitted
		begun = *at
	}

	p, grown := w.driver.Progress(), w.grown.Load()
	claimsAreStale := grown != nil && !p.Joining && now.Sub(grown.at) > minorityClaimFor
	if needed > 0 && len(heights) >= needed {
		slices.Sort(heights)
		height = max(heights[needed-1], p.ChainHeight)
		if len(heights) == 1 && !claimsAreStale { // that orderer may be fetching its chain again
			height = max(height, p.Confirmed)
		}
		return height, now.Sub(begun) >= firstAnswers || w.isUndisputed(height)
	}

	claimed := p.Target
	if claimsAreStale {
		claimed = p.Confirmed
		if needed == 0 { // the only orderer is the quorum itself
			claimed = 0
		}
	}
	claimed = max(claimed, p.ChainHeight, tip)
	isBehind := claimed > tip+dissemination.CatchupGap
	mayHearMore := needed > 0 && w.host.HasPeersToDial() && (now.Sub(begun) < startupGrace || w.host.NeverConnected() != nil)
	return claimed, isBehind || !mayHearMore
}

// laterMember returns the highest of the bootstrap peers that the rules neither admit nor have removed, or the zero value. If it is ahead, the
// orderers that this node knows may be former ones.
func (w *catchupWatch) laterMember() (highest p2p.Member) {
	for _, m := range w.host.BootstrapPeers() {
		if key, err := p2p.KeyFromPeerID(m.Peer); err == nil && m.Height > highest.Height && !w.rules().Admits(key) && !w.ledger.State().Removed(key) {
			highest = m
		}
	}
	return highest
}

// skipRemedy says how a peer continues if its neighbours have deleted the next block.
const skipRemedy = "connect a peer that keeps older blocks (bootstrap), or give up this peer's blocks: lower keep, or move its ledger away (peer ledger reset) and start it while no other lagging peer runs"

// stuck returns why this node cannot catch up, according to most members or to a bootstrap peer, or nil.
func (w *catchupWatch) stuck() error {
	if err := w.leftBehind(); err != nil {
		return err
	}
	p := w.driver.Progress()
	if w.trusted > w.ledger.Tip().Height && (p.NextBlockLost || w.driver.CatchupError() != nil) {
		return fmt.Errorf("%w; if all peers have pruned the trusted block at height %d, name a recent one in --trust", cmp.Or(w.driver.CatchupError(), errors.New("nobody sends the next block")), w.trusted)
	}
	if p.NextBlockLost && !p.Joining {
		if m := w.laterMember(); m.Height > w.ledger.Tip().Height {
			return fmt.Errorf("bootstrap peer %s, which this ledger's rules do not admit, reports height %d, and nobody sends the next block: if that height is false, remove it from bootstrap; otherwise, if this lasts, %s",
				m.Peer.Short(), m.Height, skipRemedy)
		}
	}
	return cmp.Or(w.awaitsSnapshot(), w.driver.CatchupError())
}

// leftBehind returns an error if this node would begin to catch up, but may not.
func (w *catchupWatch) leftBehind() error {
	if !w.isOff {
		return nil
	}
	tip := w.ledger.Tip().Height
	target, _ := w.chainHeight(time.Now(), tip)
	if target <= tip+dissemination.CatchupGap {
		return w.behind()
	}
	return errCatchupOff(tip, target)
}

// warnWhileLeftBehind logs one line each time that this node falls behind without catch-up.
func (w *catchupWatch) warnWhileLeftBehind(ctx context.Context) {
	ticks := time.Tick(progressInterval)
	wasBehind := false
	for await(ctx, ticks) {
		err := w.leftBehind()
		if err != nil && !wasBehind {
			w.log.Warn("this node is behind, and catch-up is off", "err", err)
		}
		wasBehind = err != nil
	}
}

// awaitsSnapshot returns an error if no peer has the next block, and the ledger may not skip it for want of a snapshot of the state.
func (w *catchupWatch) awaitsSnapshot() error {
	if w.driver.CatchupError() == nil || w.whyStranded == nil {
		return nil
	}
	why := w.whyStranded()
	if why == nil {
		return nil
	}
	return fmt.Errorf("no peer has the block at height %d any more, and %w; to continue without a snapshot, connect a peer that keeps "+
		"older blocks (bootstrap), or import an archive (peer ledger import)", w.ledger.Tip().Height+1, why)
}

// explain appends to an error why this node may be unable to catch up, even if only a minority of neighbours suggests that.
func (w *catchupWatch) explain(problem error) error {
	if err := w.stuck(); err != nil {
		return fmt.Errorf("%w; %w", problem, err)
	}
	if w.driver.Progress().Uncorroborated {
		return fmt.Errorf("%w; the neighbours that report a longer chain have deleted the next block: if this lasts, and the chain is really longer, %s", problem, skipRemedy)
	}
	return problem
}

// isUndisputed reports whether all bootstrap peers have answered, and no peer reports a much greater height.
func (w *catchupWatch) isUndisputed(height uint64) bool {
	bootstrap := w.host.BootstrapPeers()
	return !slices.ContainsFunc(bootstrap, func(m p2p.Member) bool { return !m.Neighbour }) &&
		!slices.ContainsFunc(append(bootstrap, w.host.Members()...), func(m p2p.Member) bool { return m.Height > height+dissemination.CatchupGap })
}

// run logs how far the node is until it has caught up, and then each time that it falls behind.
func (w *catchupWatch) run(ctx context.Context) error {
	var warner sync.WaitGroup
	defer warner.Wait()
	if w.isOff {
		warner.Go(func() { w.warnWhileLeftBehind(ctx) })
	}

	ticks := time.Tick(progressInterval)
	wasBehind, wasJoining := false, true
	for count := 1; await(ctx, ticks); count++ {
		now, tip := time.Now(), w.ledger.Tip().Height
		if wasJoining { // the height jumps when the ledger begins at a snapshot
			w.start.Store(&heightAt{now, tip})
		}
		wasJoining = w.driver.Progress().Joining
		if last := w.grown.Load(); last == nil || last.height != tip || !w.hasHeardSince(now.Add(-maxTipAge)) {
			w.grown.Store(&heightAt{now, tip})
		}
		reason := w.notCaughtUp()
		if reason == nil {
			if wasBehind {
				w.log.Info("caught up", "height", tip, "took", now.Sub(w.started).Round(time.Millisecond))
			}
			if !w.isOff {
				w.logBehind(ctx)
			}
			<-ctx.Done()
			return nil
		}
		if _, known := w.chainHeight(now, tip); known && !w.isOff && (!wasBehind || count%progressLogEvery == 0) {
			wasBehind = true
			w.log.Info("catching up", "height", tip, "progress", reason)
		}
	}
	return nil
}

// findNextBlock looks for members that have the next block, if this node is behind. Otherwise it looks for members that have older blocks,
// if this node needs them. A mere claim that it is behind does not prevent that. An orderer that cannot sign also dials unadmitted peers.
func (n *Node) findNextBlock() {
	if n.isOrderer() && n.monitor.ready() != nil { // it may wait for blocks that only members of later rules have
		n.host.AssumeBehind()
	}
	next, old := n.driver.NextBlock(), n.driver.MissingBlock()
	switch {
	case next == 0:
		n.host.FindBlock(old)
	case old > 0 && n.driver.Progress().Target == 0 && n.host.FindBlock(old):
	default:
		n.driver.SetNextBlockFound(n.host.FindBlock(next))
		return
	}
	n.driver.SetNextBlockFound(true)
}

// maxSnapshot returns the maximum height of a snapshot at which the ledger may begin. It is zero if the node has to fetch all blocks.
func (c Config) maxSnapshot() uint64 {
	switch {
	case c.OnBlock != nil && c.OnBlockFrom == 0:
		return 0
	case c.OnBlock == nil:
		return math.MaxUint64
	}
	return c.OnBlockFrom - 1
}
