package node

import (
	"time"

	"grapevine/internal/text/logline"
	"grapevine/p2p/wire"
)

// ordererLog logs when transactions start or stop waiting for the orderers. If there are several orderers, it also logs when one of
// them goes away, returns, fails to vote or to connect, or becomes the leader.
type ordererLog struct {
	monitor    *ordererMonitor
	whyTxsWait func() string
	waiting    string               // the last logged reason why transactions wait; "": they do not
	leader     wire.PeerID          // the last logged leader
	reachable  map[wire.PeerID]bool // by orderer, as last logged; empty if there is one orderer
	impaired   map[wire.PeerID]bool // the other orderers that are reachable and do not count as running, as last logged
}

// update logs what has changed since the last call.
func (l *ordererLog) update(s *ordererStatus) {
	if !l.monitor.isOrderer() && l.monitor.catchup.mayHaveOldRules(time.Now()) {
		return
	}
	if len(s.orderers) == 1 {
		l.reachable, l.leader = nil, ""
	} else {
		l.logOrderers(s)
		l.logImpaired(s)
	}
	l.logWaiting(s)
}

func (l *ordererLog) logOrderers(s *ordererStatus) {
	now := map[wire.PeerID]bool{}
	log := l.monitor.log.With("reachable", s.reachable(), "orderers", len(s.orderers), "threshold", s.rules.Threshold)
	for _, o := range s.orderers {
		now[o.Peer] = o.reachable
		wasReachable, known := l.reachable[o.Peer]
		switch {
		case s.isolated != nil && o.State != "left" && !o.reachable: // the fault may be this peer's: see logWaiting
			now[o.Peer] = wasReachable || !known
		case !o.reachable && (wasReachable || !known):
			log.Warn("an orderer is away", "orderer", o.Peer, "state", o.State)
		case o.reachable && known && !wasReachable:
			log.Info("an orderer is back", "orderer", o.Peer)
		}
	}
	l.reachable = now
	if s.leader == "" || s.leader == l.leader {
		return
	}
	l.leader = s.leader
	if !s.logsLeader {
		l.monitor.log.Info(logline.LeaderKnown, "height", l.monitor.ledger.Tip().Height, "leader", s.leader, "orderers", len(s.orderers))
	}
}

func (l *ordererLog) logImpaired(s *ordererStatus) {
	impaired, log := map[wire.PeerID]bool{}, l.monitor.log
	for _, o := range s.orderers {
		impaired[o.Peer] = o.reachable && !o.isRunning() && o.Peer != s.self
		switch {
		case impaired[o.Peer] == l.impaired[o.Peer] || !o.reachable:
		case o.notConnected:
			log.Warn("this orderer has no connection to another one", "orderer", o.Peer, "addrs", o.Addrs)
		case o.notVoting:
			log.Warn("an orderer does not vote", "orderer", o.Peer, "why", o.absence(time.Now()))
		default:
			log.Info("an orderer takes part again", "orderer", o.Peer)
		}
	}
	l.impaired = impaired
}

func (l *ordererLog) logWaiting(s *ordererStatus) {
	isSolo, log := len(s.orderers) == 1, l.monitor.log
	reason := l.whyTxsWait()
	if l.monitor.isOrderer() {
		reason = ""
		missesFounders := l.monitor.founders.Err() != nil && time.Since(l.monitor.started) >= startupGrace
		logsItself := isSolo || l.monitor.takesNoPart() && !missesFounders
		if err := l.monitor.ready(); err != nil && !logsItself {
			reason = err.Error()
		}
	}
	switch {
	case l.waiting == "" && reason != "":
		log.Warn("transactions wait", "why", reason)
	case l.waiting == "" || reason != "":
		return
	case l.monitor.isOrderer() && !isSolo && l.monitor.takesNoPart(): // it cannot tell
	case isSolo:
		log.Info("the orderer is heard again", "orderer", s.orderers[0].Peer)
	default:
		log.Info("transactions are ordered again", "reachable", s.reachable(), "orderers", len(s.orderers))
	}
	l.waiting = reason
}
