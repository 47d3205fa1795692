package node

import (
	"context"
	"fmt"
	"time"

	"grapevine/dissemination/arrival"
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
	// guess: longer than any batch timeout).
	maxBlockWait = 30 * time.Second
)

// monitorOrderers checks the orderers at intervals. It logs when transactions start or stop waiting for them, and, if there are
// several orderers, when one of them goes away or returns.
func (n *Node) monitorOrderers(ctx context.Context) error {
	ticker := time.NewTicker(ordererCheckInterval)
	defer ticker.Stop()
	log, lastHeight := ordererLog{node: n}, uint64(0)
	// waitingSince is when the chain last grew or the pool was last empty. If the oldest transaction arrived later, it is the
	// time of that arrival.
	waitingSince := time.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			height, now := n.Tip().Height, time.Now()
			s := n.ordererStatus(now)
			n.ordererSeen.Store(s)
			_, _, oldest := n.pool.Pending()
			poolEmpty := oldest.IsZero()
			switch {
			case height != lastHeight:
				lastHeight, waitingSince = height, now
			case poolEmpty, n.disk.Err() != nil: // the orderers may make blocks that this node cannot store
				waitingSince = now
			case oldest.After(waitingSince):
				waitingSince = oldest
			}
			since := waitingSince // a copy, since other goroutines read it by the pointer
			n.waitingSince.Store(&since)
			if !n.disk.IsSlow() { // otherwise the disk may be the cause, which has its own line
				log.update(s)
			}
		}
	}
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
	if err := n.driver.CatchupError(); err != nil { // Ready ignores this error, since neighbours could cause it by false claims
		return err.Error()
	}
	now := time.Now()
	s := n.ordererSeen.Load()
	if s == nil || s.rules != n.rules() || n.mayHaveOldRules(now) {
		return ""
	}
	isSolo, reason := len(s.orderers) == 1, ""
	if isSolo {
		if reason = n.soloAbsence(now, s.orderers[0].Member); reason != "" && s.isolated != nil {
			reason += ", and " + s.isolated.Error()
		}
	} else if !n.hasLiveBlock(now) {
		reason = s.tooFew(now)
	}
	if reason != "" {
		return reason + "; transactions wait"
	}
	waitingSince := n.waitingSince.Load()
	if waitingSince == nil || now.Sub(*waitingSince) < maxBlockWait {
		return ""
	}
	waited := now.Sub(*waitingSince).Truncate(time.Second)
	if isSolo {
		return fmt.Sprintf("the orderer is reachable, but has made no block for %v; transactions wait: its own /readyz reports why", waited)
	}
	return fmt.Sprintf("%d of %d orderers are reachable, but have made no block for %v; transactions wait: their own /readyz reports why", s.reachable(), len(s.orderers), waited)
}

// soloAbsence says why the only orderer of the network counts as unreachable. It returns "" if the orderer is reachable.
func (n *Node) soloAbsence(now time.Time, m p2p.Member) string {
	lastHeard := n.ordererLastHeard()
	switch {
	case lastHeard.IsZero() && now.Sub(n.started) < startupGrace:
		return ""
	case lastHeard.IsZero():
		return fmt.Sprintf("the orderer has not been heard since this node started %v ago", now.Sub(n.started).Truncate(time.Second))
	case m.State == "left" && m.LastHeard.IsZero(): // the orderer stopped before this node connected to the network
		return "the orderer has stopped"
	case m.State == "left":
		return fmt.Sprintf("the orderer has stopped, as it announced %v ago", now.Sub(m.LastHeard).Truncate(time.Second))
	case m.Silent(now) > 0 && now.Sub(lastHeard) > maxHeartbeatGap:
		return fmt.Sprintf("the orderer has not been heard for %v", now.Sub(lastHeard).Truncate(time.Second))
	}
	return ""
}

// ordererLastHeard returns when the last heartbeat of an orderer or the last live block arrived. It returns the zero time if
// none has arrived.
func (n *Node) ordererLastHeard() (last time.Time) {
	if s := n.ordererSeen.Load(); s != nil {
		for _, o := range s.orderers {
			if o.LastHeard.After(last) {
				last = o.LastHeard
			}
		}
	}
	// A live block also shows that an orderer is active, and arrives earlier than a heartbeat.
	if block := n.lastLiveBlock.Load(); block != nil && block.After(last) {
		last = *block
	}
	return last
}

// hasLiveBlock reports whether a block arrived recently, other than by catch-up.
func (n *Node) hasLiveBlock(now time.Time) bool {
	block := n.lastLiveBlock.Load()
	return block != nil && now.Sub(*block) <= maxHeartbeatGap
}

// noteLiveBlock records the time at which a block arrived, unless catch-up has fetched the block. It also records the height of a block
// whose votes this node cannot have seen.
func (n *Node) noteLiveBlock(a arrival.Accepted) {
	if a.Via == arrival.CatchUp || a.At.Add(-a.Latency).Before(n.started) {
		n.lastFetched.Store(a.Height)
	}
	if a.Via != arrival.CatchUp {
		now := time.Now()
		n.lastLiveBlock.Store(&now)
	}
}
