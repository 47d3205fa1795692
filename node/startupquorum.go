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

// redialTime is the time within which every running peer dials an address that it knows: the longest back-off, and a failed dial.
const redialTime = upkeep.MaxDelay + upkeep.DialTimeout

// startupQuorum returns the functions ReplicaConfig.Wait and ReplicaConfig.KnownHeight of this node's orderer. The first one returns an error until
// the startup quorum is reached: see ordering.StartupQuorum. IsReplica is false for a solo orderer with a lock. A replica always has to reach the height
// that most peers report: blocks that the ledger lacks may name several orderers, even if the ledger's rules name one.
func (n *Node) startupQuorum(gate *founders.Gate, call *rollCall, isReplica bool) (wait func(now time.Time, height uint64) error, knownHeight func() uint64) {
	quorum := &ordering.StartupQuorum{
		Alone: n.cfg.Alone || n.cfg.Dir == "", Degree: cmp.Or(n.cfg.Neighbours, membership.DefaultActive),
	}
	initialized, aloneFile := false, n.path(homefile.Alone)        // the file shows that the orderer has waited for other peers, and none has connected
	isBare := n.ledger.Tip().Height == 0 && !call.core.DeclaredNew // it may have been restored from its key
	markListsPeers := len(call.listed) > 0
	var listenUntil time.Time
	wait = func(now time.Time, height uint64) error {
		if !initialized {
			tip := n.ledger.Tip().Height
			ledgerComplete := tip > 0 && height <= tip+1 // a crash during a write may leave the ledger one block behind the lock
			knowsNobody := !n.host.HasPeersToDial() && len(n.host.Expected()) == 0
			if quorum.NoKnownPeers = ledgerComplete && knowsNobody && !markListsPeers; isBare && knowsNobody {
				listenUntil = now.Add(redialTime)
			}
			if _, err := os.Stat(aloneFile); err == nil && quorum.NoKnownPeers {
				quorum.Alone = true
			}
			initialized = true
		}
		if quorum.Reached() {
			return nil
		}
		if err := gate.Wait(height, n.reportedHeights); err != nil {
			return err
		}
		if now.Before(listenUntil) { // the first to connect may be a newcomer
			return fmt.Errorf("this home knows no other peer, so it waits %v for all of them to connect: name one with --bootstrap; a network of one peer starts with --alone", redialTime)
		}
		rules := n.rules()
		quorum.Listed, quorum.Growing, quorum.Byzantine = rules.Permissioned, isReplica || len(rules.Orderers) > 1, rules.BFT
		quorum.TipTime = time.Unix(0, n.ledger.Tip().TimeNano)

		// A key that has never voted cannot contradict itself, so a new network need not wait for its plain members.
		hasNeverVoted := call.hasWitness && !n.cfg.ResetLock
		needsOnlyOrderers := isReplica && hasNeverVoted && rules.BFT && len(rules.Orderers) > 1 && rules.IsOrderer(n.key)
		members := n.quorumMembers(needsOnlyOrderers)
		if quorum.NoKnownPeers && len(members) == 0 && !n.isOrderer() {
			return errNotOrderer
		}
		err := quorum.Wait(now, height, n.driver.HighestSigned(), members)
		if err == nil && quorum.Alone {
			err := durable.Create(aloneFile, nil, 0o644)
			if errors.Is(err, fs.ErrExist) { // there are two such functions, and the other one has been here
				return nil
			}
			n.cfg.Logger.Warn("the orderer signs alone: no other peer has come, and its home has never known one")
			if err != nil {
				n.cfg.Logger.Warn("cannot save that the orderer is alone", "err", err)
			}
		}
		return err
	}
	return wait, quorum.KnownHeight
}

// ownClosing remembers the last closing block that the solo orderer of this process has drafted. No earlier process can have taken part in
// the set that follows it, even if the replica reaches its startup quorum only afterwards.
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
	if draft := c.draft.Load(); draft != nil {
		if h, err := c.node.ledger.Header(draft.Height); err == nil && h.Tip() == *draft {
			return draft.Height
		}
	}
	return 0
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

// quorumMembers returns the members that are known or expected to exist, for the startup quorum. Those that the ledger's rules name count as
// named even if they connected before it had these rules. Otherwise a single named member, which may be faulty, could decide.
// With onlyOrderers, no other member is expected.
func (v *view) quorumMembers(onlyOrderers bool) (list []ordering.Member) {
	expected, rules := map[wire.PeerID]bool{}, v.rules()
	for _, p := range v.host.Expected() {
		key, err := p2p.KeyFromPeerID(p)
		if !onlyOrderers || err == nil && rules.IsOrderer(key) {
			expected[p] = true
		}
	}
	for _, m := range v.host.Members() {
		mayBeReachable := m.Neighbour || m.State == "alive" || m.State == "suspect"
		if m.Peer == v.host.ID() || !mayBeReachable {
			continue
		}
		key, err := p2p.KeyFromPeerID(m.Peer)
		list = append(list, ordering.Member{
			ID: string(m.Peer), Name: label(m.Peer, m.Name), Answer: m.Neighbour, Reported: !m.LastHeard.IsZero(), Height: m.Height,
			Ahead: m.ClockOffset, Named: m.Selected || err == nil && rules.Names(key), Expected: expected[m.Peer],
		})
		delete(expected, m.Peer)
	}
	for _, p := range slices.Sorted(maps.Keys(expected)) { // the expected members that are not in the list yet
		list = append(list, ordering.Member{Name: p.Short(), Expected: true})
	}
	return list
}
