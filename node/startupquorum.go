package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/founders"
	"grapevine/internal/p2p/upkeep"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// errNotOrderer means that a peer without other peers does not wait for the startup quorum, since it is not an orderer.
var errNotOrderer = errors.New("this peer is not an orderer")

// redialTime is the time within which every running peer dials an address that it knows: the longest back-off, and a
// failed dial.
const redialTime = upkeep.MaxDelay + upkeep.DialTimeout

// startupWait drives an ordering.StartupQuorum. The solo orderer and the replica each own one.
type startupWait struct {
	node   *Node
	gate   *founders.Gate
	quorum ordering.StartupQuorum

	// isReplica is false for a solo orderer with a lock. A replica always has to reach the height that most peers report:
	// blocks that the ledger lacks may name several orderers, even if the ledger's rules name one.
	isReplica      bool
	isBare         bool // the ledger was empty, and the key is not new: the home may be restored from the key alone
	markListsPeers bool // the mark of a restored home shows that it has known other peers
	hasNeverVoted  bool
	aloneFile      string // shows that the orderer has once waited for other peers, and none has connected

	replaced    replacedOrderers
	hasBegun    bool
	beganAlone  bool      // at the start, the home had a chain and knew no other peer
	listenUntil time.Time // no quorum counts before this time
}

// startupQuorum returns an orderer's wait for the other peers after its start.
func (n *Node) startupQuorum(gate *founders.Gate, call *rollCall, isReplica bool) *startupWait {
	return &startupWait{
		node: n,
		gate: gate,
		quorum: ordering.StartupQuorum{
			Alone:  n.cfg.Alone || n.cfg.Dir == "",
			Degree: cmp.Or(n.cfg.Neighbours, membership.DefaultActive),
		},
		isReplica:      isReplica,
		isBare:         n.ledger.Tip().Height == 0 && !call.core.DeclaredNew,
		markListsPeers: len(call.listed) > 0,
		hasNeverVoted:  call.hasWitness && !n.cfg.ResetLock,
		aloneFile:      n.path(homefile.Alone),
	}
}

// wait returns an error until the startup quorum is reached. Height is that of the ledger, or of the lock if that is
// higher.
func (s *startupWait) wait(now time.Time, height uint64) error {
	n := s.node
	if !s.hasBegun {
		s.begin(now, height)
		s.hasBegun = true
	}
	if s.quorum.Reached() {
		return nil
	}

	if err := s.gate.Wait(height, n.reportedHeights); err != nil {
		return err
	}
	if now.Before(s.listenUntil) {
		return fmt.Errorf("this home knows no other peer, so it waits %v for all of them to connect: "+
			"name one with --bootstrap; a network of one peer starts with --alone", redialTime)
	}

	// The rules and the tip change while the ledger catches up.
	rules := n.rules()
	hasSeveralOrderers := len(rules.Orderers) > 1
	s.quorum.Listed = rules.Permissioned
	s.quorum.Growing = s.isReplica || hasSeveralOrderers
	s.quorum.Byzantine = rules.BFT
	s.quorum.TipTime = time.Unix(0, n.ledger.Tip().TimeNano)

	if err := s.replaced.update(n.ledger); err != nil {
		return err
	}
	s.quorum.NoKnownPeers = s.beganAlone || s.isOnlySurvivor(height)

	// A key that has never voted cannot contradict itself, so a new network need not wait for its plain members.
	ordersByBFT := rules.BFT && hasSeveralOrderers && rules.IsOrderer(n.key)
	needsOnlyOrderers := s.isReplica && s.hasNeverVoted && ordersByBFT
	members := n.quorumMembers(needsOnlyOrderers, s.replaced.peers)

	// Only an orderer may conclude from silence that it is alone.
	if s.quorum.NoKnownPeers && len(members) == 0 && !n.isOrderer() {
		return errNotOrderer
	}

	if err := s.quorum.Wait(now, height, n.driver.HighestSigned(), members); err != nil {
		return err
	}
	if s.quorum.Alone {
		s.saveAlone()
	}
	return nil
}

// begin decides how a home waits that knows no other peer.
func (s *startupWait) begin(now time.Time, height uint64) {
	n := s.node
	knowsNobody := !n.host.HasPeersToDial() && len(n.host.Expected()) == 0

	s.beganAlone = knowsNobody && s.mayBeOnlyPeer(height)
	if _, err := os.Stat(s.aloneFile); err == nil && s.beganAlone {
		s.quorum.Alone = true
	}

	// Without a ledger it waits until all peers have dialled it, since the first one may be a newcomer without blocks.
	if s.isBare && knowsNobody {
		s.listenUntil = now.Add(redialTime)
	}
}

// mayBeOnlyPeer reports whether the home's files suffice to continue the chain without other peers.
func (s *startupWait) mayBeOnlyPeer(height uint64) bool {
	tip := s.node.ledger.Tip().Height
	isLedgerComplete := tip > 0 && height <= tip+1 // a crash may leave the ledger one block behind the lock
	return isLedgerComplete && !s.markListsPeers
}

// isOnlySurvivor reports whether this is the only orderer, and a recovery has removed all peers that it knows.
func (s *startupWait) isOnlySurvivor(height uint64) bool {
	n := s.node
	isOnlyOrderer := n.ledger.State().SoloSince(n.key) > 0
	return isOnlyOrderer && s.mayBeOnlyPeer(height) && s.replaced.areAllKnownPeers(n.host)
}

// saveAlone records that no peer has connected, so that the next start does not wait again.
func (s *startupWait) saveAlone() {
	err := durable.Create(s.aloneFile, nil, 0o644)
	if errors.Is(err, fs.ErrExist) { // the node's other startupWait has been here
		return
	}

	log := s.node.cfg.Logger
	log.Warn("the orderer signs alone: no other peer has come, and its home expects none")
	if err != nil {
		log.Warn("cannot save that the orderer is alone", "err", err)
	}
}

// ownClosing remembers the last closing block that the solo orderer of this process has drafted. No earlier process can
// have taken part in the set that follows it, even if the replica reaches its startup quorum only afterwards.
type ownClosing struct {
	node  *Node
	draft atomic.Pointer[block.Tip]
}

// check is SoloConfig.Check. It is not called for a locked block, which an earlier process has made.
func (c *ownClosing) check(b *block.Block) error {
	if b.Closing {
		tip := b.Tip()
		c.draft.Store(&tip)
	}
	return c.node.driver.CheckNext(b)
}

// height returns the block's height if the ledger has appended it, and otherwise 0.
func (c *ownClosing) height() uint64 {
	draft := c.draft.Load()
	if draft == nil {
		return 0
	}

	h, err := c.node.ledger.Header(draft.Height)
	if err != nil || h.Tip() != *draft {
		return 0
	}
	return draft.Height
}

// parent returns the height of the block's parent if the ledger has appended the block, and otherwise 0.
func (c *ownClosing) parent() uint64 { return max(c.height(), 1) - 1 }

// reportedHeights returns the heights of the live members that have reported one since the start, by peer ID.
func (v *view) reportedHeights() map[string]uint64 {
	heights := map[string]uint64{}
	for _, m := range v.host.Members() {
		if m.State == "alive" && !m.LastHeard.IsZero() {
			heights[string(m.Peer)] = m.Height
		}
	}
	return heights
}

// quorumMembers returns the members that are known or expected to exist, for the startup quorum.
// With onlyOrderers, no other member is expected. A replaced orderer can complete the majority, but never prevents it.
func (v *view) quorumMembers(onlyOrderers bool, replaced map[wire.PeerID]bool) (list []ordering.Member) {
	rules := v.rules()
	expected := map[wire.PeerID]bool{}
	for _, p := range v.host.Expected() {
		key, err := p2p.KeyFromPeerID(p)
		isOrderer := err == nil && rules.IsOrderer(key)
		if isOrderer || !onlyOrderers {
			expected[p] = true
		}
	}

	for _, m := range v.host.Members() {
		mayBeReachable := m.Neighbour || m.State == "alive" || m.State == "suspect"
		if replaced[m.Peer] {
			mayBeReachable = m.Neighbour
		}
		if m.Peer == v.host.ID() || !mayBeReachable {
			continue
		}
		mayHaveAbandonedBlocks := replaced[m.Peer] && m.Height > v.ledger.Tip().Height

		// A member counts as named even if it connected before the ledger had the rules that name it. Otherwise a single
		// named member, which may be faulty, could decide.
		key, err := p2p.KeyFromPeerID(m.Peer)
		isNamedByRules := err == nil && rules.Names(key)
		list = append(list, ordering.Member{
			ID:       string(m.Peer),
			Name:     label(m.Peer, m.Name),
			Answer:   m.Neighbour,
			Reported: !m.LastHeard.IsZero(),
			Height:   m.Height,
			Ahead:    m.ClockOffset,
			Named:    m.Selected || isNamedByRules,
			Expected: expected[m.Peer] && !mayHaveAbandonedBlocks,
		})
		delete(expected, m.Peer)
	}

	// The remaining expected members are unreachable, and count as missing.
	for _, p := range slices.Sorted(maps.Keys(expected)) {
		if !replaced[p] {
			list = append(list, ordering.Member{Name: p.Short(), Expected: true})
		}
	}
	return list
}
