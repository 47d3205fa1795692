package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/internal/dissemination/txpace"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/home/founders"
	"grapevine/mempool"
	"grapevine/ordering"
	"grapevine/p2p"
)

const (
	// ordererCheckInterval is the interval at which a node checks when it last received a heartbeat of the orderer.
	ordererCheckInterval = time.Second
	// startupGrace is the time after the start in which an unreachable orderer is not reported (a guess: the time of
	// several dials).
	startupGrace = 10 * time.Second
	// maxHeartbeatGap is how long after a live block the orderer counts as active without a heartbeat. Members
	// request a heartbeat only after at least this time (p2p/membership).
	maxHeartbeatGap = 4 * time.Second
	// maxBlockWait is how long transactions may wait without a new block before the orderer is reported as idle (a
	// guess: longer than any batch timeout). A node reports an outage of its own clients' transactions earlier.
	maxBlockWait = 30 * time.Second
)

// ordererMonitor keeps track of which orderers run, and of why transactions wait for them.
type ordererMonitor struct {
	*view
	catchup   *catchupWatch
	pool      *mempool.Pool
	disk      *diskwatch.Watch
	orderer   Orderer
	consensus ordering.Consensus // nil: none
	founders  *founders.Gate     // nil: the orderer waits for no founders

	seen          atomic.Pointer[ordererStatus] // at the last check; nil: there was none
	waitingSince  atomic.Pointer[time.Time]     // when the chain last grew, the pool was last empty or its oldest transaction arrived, whichever is last
	lastLiveBlock atomic.Pointer[time.Time]     // when the last block arrived other than by catch-up
	lastFetched   atomic.Uint64                 // height of the last block that arrived by catch-up, or is older than the start
	term          ownTerm
}

// run checks the orderers at intervals, and logs changes. The function whyTxsWait is Node.DegradedReason.
func (m *ordererMonitor) run(ctx context.Context, whyTxsWait func() string) error {
	log, lastHeight, since := ordererLog{monitor: m, whyTxsWait: whyTxsWait}, uint64(0), time.Now()
	for ticks := time.Tick(ordererCheckInterval); await(ctx, ticks); {
		height, now := m.ledger.Tip().Height, time.Now()
		s := m.status(now)
		m.seen.Store(s)
		switch _, _, oldest := m.pool.Pending(); {
		case height != lastHeight, oldest.IsZero(), m.disk.Err() != nil: // without a disk, this node cannot store the orderers' blocks
			lastHeight, since = height, now
		case oldest.After(since):
			since = oldest
		}
		m.waitingSince.Store(new(since))
		if !m.disk.IsSlow() { // otherwise the disk may be the cause, which has its own line
			log.update(s)
		}
	}
	return nil
}

// DegradedReason returns the reason why transactions are currently not ordered although this node works, for example
// because the orderer is silent or idle. It returns "" if there is no such reason. Ready does not fail for such a
// reason, since the node still accepts transactions, and a restart would not help.
func (n *Node) DegradedReason() string {
	if !n.running.Load() {
		return ""
	}
	if err := n.disk.Err(); err != nil { // that is why this node sees no blocks: nobody else is to blame
		return err.Error()
	}
	if n.isOrderer() {
		if err := n.readyWithoutApp(); err != nil {
			return err.Error() + "; transactions wait"
		}
		return ""
	}
	if err := n.host.NotAdmitted(); err != nil {
		return err.Error()
	}
	if err := n.catchup.stuck(); err != nil { // Ready ignores this error, since neighbours could cause it by false claims
		return err.Error()
	}
	if err := n.catchup.behind(); err != nil {
		return err.Error()
	}
	if stall := n.monitor.stall(time.Now()); stall != "" { // the orderers may have been replaced in blocks that this node lacks
		return n.catchup.explain(errors.New(stall)).Error()
	}
	return ""
}

// stall returns why the orderers order nothing, as a node sees it that is not one of them, or "".
func (m *ordererMonitor) stall(now time.Time) string {
	s := m.seen.Load()
	if s == nil || s.rules != m.rules() || m.catchup.mayHaveOldRules(now) {
		return ""
	}
	isSolo, reason := len(s.orderers) == 1, ""
	if isSolo {
		if reason = m.soloAbsence(now, s.orderers[0].Member); reason != "" && s.isolated != nil {
			reason += ", and " + s.isolated.Error()
		}
	} else if !m.hasLiveBlock(now) {
		reason = s.tooFew(now)
	}
	if reason != "" {
		return reason + "; transactions wait"
	}
	waitingSince := m.waitingSince.Load()
	if waitingSince == nil {
		return ""
	}
	patience := maxBlockWait
	if m.catchup.driver.IsOutage() {
		patience = txpace.MinOutage
	}
	waited := now.Sub(*waitingSince).Truncate(time.Second)
	if waited < patience {
		return ""
	}
	if isSolo {
		return fmt.Sprintf("the orderer is reachable, but has made no block for %v; transactions wait: its own /readyz reports why", waited)
	}
	return fmt.Sprintf("%d of %d orderers are reachable, but have made no block for %v; transactions wait: their own /readyz reports why", s.reachable(), len(s.orderers), waited)
}

// soloAbsence says why the only orderer of the network counts as unreachable. It returns "" if the orderer is reachable.
func (m *ordererMonitor) soloAbsence(now time.Time, o p2p.Member) string {
	lastHeard := m.ordererLastHeard()
	switch {
	case lastHeard.IsZero() && now.Sub(m.started) < startupGrace:
		return ""
	case lastHeard.IsZero():
		return fmt.Sprintf("the orderer has not been heard since this node started %v ago", now.Sub(m.started).Truncate(time.Second))
	case o.State == "left" && o.LastHeard.IsZero(): // the orderer stopped before this node connected to the network
		return "the orderer has stopped"
	case o.State == "left":
		return fmt.Sprintf("the orderer has stopped, as it announced %v ago", now.Sub(o.LastHeard).Truncate(time.Second))
	case o.Silent(now) > 0 && now.Sub(lastHeard) > maxHeartbeatGap:
		return fmt.Sprintf("the orderer has not been heard for %v", now.Sub(lastHeard).Truncate(time.Second))
	}
	return ""
}

// ordererLastHeard returns when the last heartbeat of an orderer or the last live block arrived. It returns the zero time if
// none has arrived.
func (m *ordererMonitor) ordererLastHeard() (last time.Time) {
	if s := m.seen.Load(); s != nil {
		for _, o := range s.orderers {
			if o.LastHeard.After(last) {
				last = o.LastHeard
			}
		}
	}
	// A live block also shows that an orderer is active, and arrives earlier than a heartbeat.
	if block := m.lastLiveBlock.Load(); block != nil && block.After(last) {
		last = *block
	}
	return last
}

// hearsQuorum reports whether this node has heard enough orderers for a block at the last check. Those that are only assumed to run
// after its start do not count.
func (m *ordererMonitor) hearsQuorum() bool {
	if m.hasLiveBlock(time.Now()) {
		return true
	}
	s := m.seen.Load()
	return s != nil && s.count(s.isHeard) >= s.rules.Threshold
}

// hasLiveBlock reports whether a block arrived recently, other than by catch-up.
func (m *ordererMonitor) hasLiveBlock(now time.Time) bool {
	block := m.lastLiveBlock.Load()
	return block != nil && now.Sub(*block) <= maxHeartbeatGap
}

// noteLiveBlock records the time at which a block arrived, unless catch-up has fetched the block. It also records the height of a block
// whose votes this node cannot have seen.
func (m *ordererMonitor) noteLiveBlock(a arrival.Accepted) {
	if a.Via == arrival.CatchUp || a.At.Add(-a.Latency).Before(m.started) {
		m.lastFetched.Store(a.Height)
	}
	if a.Via != arrival.CatchUp {
		now := time.Now()
		m.lastLiveBlock.Store(&now)
	}
}
