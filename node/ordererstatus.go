package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/api"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// maxRecordDelay is how old the height in a member record can be (a guess: members publish their height every 5 s, and gossip
// takes some time).
const maxRecordDelay = 10 * time.Second

// ordererStatus is what this node knows about the orderers.
type ordererStatus struct {
	rules    *chain.Rules    // the rules that name the orderers
	orderers []ordererRecord // in the order of the rules
	leader   wire.PeerID     // the orderer that makes the blocks; "": there is none, or it is unknown
	term     uint64          // Raft's term; zero: unknown, since this node is not an orderer of Raft
	self     wire.PeerID
	isolated error // see p2p.Host.Isolated

	bft        *ordering.BFTStatus       // nil unless this node is an orderer of BFT
	apartSince map[wire.PeerID]time.Time // since when each orderer has been reachable, and no neighbour of this one
	usesRaft   bool                      // this node takes part in Raft
	logsLeader bool                      // this node's orderer logs changes of the leader
}

// ordererRecord is the member record of an orderer.
type ordererRecord struct {
	p2p.Member
	reachable    bool   // this node is the orderer, or has received something from it recently
	behind       uint64 // number of blocks that the orderer certainly lacks
	missed       uint64 // number of blocks since its last vote; zero: none, or unknown
	excused      uint64 // the height at which it was last unreachable, or at which this node could not see its votes
	notVoting    bool   // it is reachable, and this node knows that it does not vote
	badClock     bool   // it prepares no block, since its clock differs from those of most orderers
	notConnected bool   // it has been in ordererStatus.apartSince for connectGrace
}

// isRunning reports whether the orderer helps this node to reach a quorum, as far as this node knows.
func (o *ordererRecord) isRunning() bool { return o.reachable && !o.notVoting && !o.notConnected }

// status returns the present status of the orderers.
func (m *ordererMonitor) status(now time.Time) *ordererStatus {
	rules, tip := m.rules(), m.ledger.Tip()
	s := &ordererStatus{rules: rules, self: m.host.ID(), isolated: m.host.Isolated(), apartSince: map[wire.PeerID]time.Time{}}
	last, _ := m.ledger.Header(tip.Height) // zero if the ledger does not have the block
	for _, key := range rules.Orderers {
		id := p2p.PeerIDFromKey(key)
		o := ordererRecord{Member: m.host.Member(id), excused: tip.Height}
		o.Peer = id // the zero Member has no ID
		isOnly, isProducer := len(rules.Orderers) == 1, key == last.Producer
		o.reachable = id == m.host.ID() || isProducer && m.hasLiveBlock(now) || m.isReachable(o.Member, now)
		if o.State != "" { // this node knows the orderer's height
			o.behind = m.blocksBehind(o.Height, tip.Height, now)
		}
		if isOnly || isProducer && o.reachable {
			s.leader = id
		}
		s.orderers = append(s.orderers, o)
	}
	if own, ok := m.replicaStatus(); ok && len(rules.Orderers) > 1 && rules.IsOrderer(m.key) {
		m.addOwnView(s, own, tip.Height, now)
	}
	return s
}

// replicaStatus returns the status of this node's part in a consensus of several orderers, if it reports one.
func (m *ordererMonitor) replicaStatus() (ordering.ReplicaStatus, bool) {
	if c, ok := m.consensus.(interface{ Status() ordering.ReplicaStatus }); ok {
		return c.Status(), true
	}
	return ordering.ReplicaStatus{}, false
}

// isReachable reports whether this node has received something from an orderer recently. Shortly after the start, every orderer
// that has not stopped counts as reachable.
func (m *ordererMonitor) isReachable(o p2p.Member, now time.Time) bool {
	switch {
	case o.State == "left":
		return false
	case o.LastHeard.IsZero():
		return now.Sub(m.started) < startupGrace
	}
	return o.Silent(now) <= maxHeartbeatGap
}

// blocksBehind returns how many blocks a member lacks. It returns zero if the member may have appended them after it published
// its height.
func (m *ordererMonitor) blocksBehind(height, tip uint64, now time.Time) uint64 {
	if height >= tip {
		return 0
	}
	next, err := m.ledger.Header(height + 1)
	if err == nil && now.Sub(next.Time()) < maxRecordDelay {
		return 0
	}
	return tip - height
}

// count returns the number of orderers for which a condition holds.
func (s *ordererStatus) count(holds func(*ordererRecord) bool) (n int) {
	for i := range s.orderers {
		if holds(&s.orderers[i]) {
			n++
		}
	}
	return n
}

// isAssumed reports whether an orderer only counts as reachable because this node has just started.
func (s *ordererStatus) isAssumed(o ordererRecord) bool {
	return o.reachable && o.LastHeard.IsZero() && o.Peer != s.self
}

func (s *ordererStatus) isHeard(o *ordererRecord) bool { return o.reachable && !s.isAssumed(*o) }

func (s *ordererStatus) reachable() int {
	return s.count(func(o *ordererRecord) bool { return o.reachable })
}
func (s *ordererStatus) running() int { return s.count((*ordererRecord).isRunning) }

// quorumWarning returns a message if one more failure of an orderer would stop the chain, and otherwise "". If too few orderers are
// reachable, tooFew has the message.
func (m *ordererMonitor) quorumWarning(s *ordererStatus, now time.Time) string {
	if len(s.orderers) == 1 || s.running() > s.rules.Threshold || s.reachable() < s.rules.Threshold || !m.isOrderer() && m.catchup.mayHaveOldRules(now) {
		return ""
	}
	if slices.ContainsFunc(s.orderers, s.isAssumed) {
		return ""
	}
	text := fmt.Sprintf("no further orderer may fail: %d of %d are running, and the quorum is %d", s.running(), len(s.orderers), s.rules.Threshold)
	for _, o := range s.orderers {
		if !o.isRunning() {
			text += "; " + o.absence(now)
		}
	}
	return text
}

// tooFew returns a message if no quorum of the orderers is reachable, and otherwise "".
func (s *ordererStatus) tooFew(now time.Time) string {
	reachable := s.reachable()
	if reachable >= s.rules.Threshold {
		return ""
	}
	if s.isolated != nil { // the orderers may be running
		return s.isolation()
	}
	var away []string
	// If this peer's own network fails, its connections last for a while, and the orderers fall silent within seconds of each other.
	remedy := "check this peer's network, and that they run"
	hearsOthers := slices.ContainsFunc(s.orderers, func(o ordererRecord) bool { return o.reachable && o.Peer != s.self })
	for _, o := range s.orderers {
		if !o.reachable {
			away = append(away, o.absence(now))
		}
		if o.State == "left" || hearsOthers && !o.reachable && now.Sub(o.LastHeard) > 3*maxHeartbeatGap {
			remedy = "if they run, peer check names the cause; otherwise start them, or if they are permanently lost, replace them with peer chain recover"
		}
	}
	return fmt.Sprintf("%d of %d orderers are reachable, and the quorum is %d: %s; %s", reachable, len(s.orderers), s.rules.Threshold, strings.Join(away, ", "), remedy)
}

// isolation returns the message for a node without neighbours.
func (s *ordererStatus) isolation() string {
	return fmt.Sprintf("%v, so it reaches no quorum of the orderers: peer check names the cause, such as its network, its genesis or the setting bootstrap", s.isolated)
}

// absence says why the orderer does not count as running.
func (o *ordererRecord) absence(now time.Time) string {
	name := label(o.Peer, o.Name)
	switch {
	case o.notConnected:
		return name + " has no connection to this orderer"
	case o.badClock:
		return fmt.Sprintf("%s does not vote: its clock differs from those of most orderers by more than %v", name, bft.MaxClockSkew)
	case o.notVoting && o.missed > 0:
		return fmt.Sprintf("%s has not voted for the last %d blocks", name, o.missed)
	case o.notVoting:
		return name + " does not vote"
	case o.State == "left":
		return name + " has stopped"
	case o.LastHeard.IsZero():
		return name + " has not been heard since this node started"
	}
	return fmt.Sprintf("%s has not been heard for %v", name, now.Sub(o.LastHeard).Truncate(time.Second))
}

// apiOrderers converts the orderers to the type of the API.
func (s *ordererStatus) apiOrderers(now time.Time) []api.Orderer {
	var out []api.Orderer
	for _, o := range s.orderers {
		view := api.Orderer{PeerID: string(o.Peer), Name: o.Name, Reachable: o.reachable, State: o.State, Silent: o.Silent(now), Behind: o.behind, MissedVotes: o.missed, NotVoting: o.notVoting, NotConnected: o.notConnected}
		if !o.LastHeard.IsZero() {
			view.LastHeard = max(now.Sub(o.LastHeard), 1)
		}
		if len(o.Addrs) > 0 {
			view.Addr = o.Addrs[0]
		}
		out = append(out, view)
	}
	return out
}

// ready returns the reason why this node's orderer cannot order transactions, or nil.
func (m *ordererMonitor) ready() error {
	o, ok := m.orderer.(interface{ Ready() error })
	if !ok {
		return nil
	}
	if err := m.founders.Err(); err != nil {
		return fmt.Errorf("the orderer signs nothing: %w", err)
	}
	err, s, now := o.Ready(), m.seen.Load(), time.Now()
	if s == nil {
		return err
	}
	if m.takesNoPart() {
		if err != nil && s.isolated != nil { // it may be waiting for other peers
			return fmt.Errorf("%w; %s", err, s.isolation())
		}
		return err
	}
	if slices.ContainsFunc(s.orderers, func(o ordererRecord) bool { return o.badClock && o.Peer == m.host.ID() }) {
		return fmt.Errorf("the orderer prepares no block: this machine's clock differs from those of most orderers by more than %v; set it", bft.MaxClockSkew)
	}
	// Raft notices that too few orderers run. Other protocols may send nothing while they are idle.
	if err != nil || !s.usesRaft && s.rules == m.rules() && !m.hasLiveBlock(now) {
		if reason := s.tooFew(now); reason != "" { // names the orderers that are missing
			return errors.New(reason)
		}
	}
	return err
}

// takesNoPart reports whether this node is one of several orderers, and signs nothing for a reason of its own.
func (m *ordererMonitor) takesNoPart() bool {
	own, _ := m.replicaStatus()
	return own.Absent != ""
}
