package p2p

import (
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/block"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// Blocks can change which peers a network admits. So the rules that a host knows may be outdated while its ledger is behind,
// and even the peers that run the network may be missing in them.
//
// A host is behind from its start until its tip is confirmed (see tipConfirmed), and again when it has lost all
// neighbours, or after AssumeBehind. While it is behind, it also dials bootstrap peers, remembered neighbours and peers found
// by MDNS that its rules do not admit. It only fetches blocks from them, and each block proves itself. They judge this host
// by their own rules.
//
// The host accepts no connection from a peer that its rules do not admit, with one exception: a removed member may connect
// once, for a short time, to fetch the block that has removed it. So a member that was not connected at that time learns of
// its removal too.
//
// A liar who keeps a host behind stays connected, and as a bootstrap peer can delay readiness.
// The unadmitted peers that the host dials are those that its operator has named,
// those that were its neighbours, and at most sixteen that MDNS has found. They receive no data from the host.

const (
	// minBehind is the minimum time for which a host is behind. It suffices for a first attempt to dial each bootstrap peer,
	// also over TCP (a guess).
	minBehind = 10 * time.Second
	// behindCheckEvery is the interval between checks of whether the host is behind.
	behindCheckEvery = time.Second
	// removalGrace is how long a removed member remains connected, to fetch the closing block that removed it. Catch-up
	// begins after two seconds, and the block has at most 1 MiB.
	removalGrace = 5 * time.Second
	// returnGrace is how long a removed member that was not connected at its removal may fetch the blocks up to its removal.
	// maxReturned is the maximum number of such members that are connected at a time (both are guesses).
	returnGrace = 30 * time.Second
	maxReturned = 8
	// claimTimeout is how long a host without new blocks believes that an unadmitted neighbour is ahead.
	claimTimeout = 30 * time.Second
)

// admission applies the network's rules to links and members. It belongs to the loop, but any goroutine may call mayDial and
// reportNotAdmitted.
type admission struct {
	cfg       *Config
	log       *slog.Logger
	started   time.Time // of the host
	bootstrap []peer.AddrInfo
	gate      *gate
	table     *linkTable
	links     map[uint64]*link // see pairings.links
	members   *membership.Core // set when the loop begins

	isDoubted atomic.Bool   // AssumeBehind was called since the last check
	doubtedAt time.Time     // the last check at which that was so, or the host had no admitted neighbour
	nextCheck time.Time     // when checkBehind is next due
	removed   []removedPeer // connected peers whose admission has ended
	tip       uint64        // height of the ledger at the last check
	grewAt    time.Time     // when tip last changed
}

// removedPeer is a link to a removed member, which is closed at a time.
type removedPeer struct {
	link    *link
	closeAt time.Time
}

// mayDial reports whether the host may dial a peer.
func (a *admission) mayDial(k block.PublicKey) bool {
	return a.gate.behind.Load() || a.cfg.Network.rules().Admits(k)
}

// updateAdmitted updates admitted, and returns the previous value.
func (l *link) updateAdmitted() (before bool) {
	return l.admitted.Swap(l.host.cfg.Network.admits(l.remote()))
}

// joinMembership adds a neighbour to the membership core, unless the network's rules do not admit the neighbour.
func (a *admission) joinMembership(now time.Time, l *link) {
	if l.inMembership || !l.admitted.Load() {
		return
	}
	l.inMembership = true
	a.members.PeerUp(now, l.key(), l.conn.RemoteMultiaddr().String())
	if l.knowsTags() {
		a.members.EnableTags(now, l.key())
	}
	a.members.SetRoundTrip(l.key(), 2*a.table.path(l.peer).Delay) // Delay is the one-way delay
}

func (a *admission) leaveMembership(now time.Time, l *link) {
	if l.inMembership {
		l.inMembership = false
		a.members.PeerDown(now, l.key())
	}
}

// onRulesChanged applies changed rules to all connections and members.
func (a *admission) onRulesChanged(now time.Time) {
	state := a.cfg.Network.State()
	r := state.Rules()
	a.members.SetRules(r.Orderers, r.Permissioned)
	for _, l := range a.links {
		switch before := l.updateAdmitted(); {
		case l.admitted.Load() && a.table.isInUse(l):
			a.joinMembership(now, l)
		case before && !l.admitted.Load():
			a.log.Info("a block has removed a neighbour from the network", "peer", l.peer, "height", state.AdmittedUntil(l.key()))
			a.leaveMembership(now, l)
			a.removed = append(a.removed, removedPeer{l, now.Add(removalGrace)})
		}
	}
	a.members.AdmissionChanged(now, r.Admits)
	a.gate.told.Range(func(p, _ any) bool {
		if a.gate.admits(p.(peer.ID)) {
			a.gate.told.Delete(p)
		}
		return true
	})
	if until := state.AdmittedUntil(a.cfg.Key.Public()); until != math.MaxUint64 && !a.gate.behind.Load() {
		a.reportNotAdmitted(fmt.Sprintf("the block at height %d has removed this peer from the network", until))
	}
}

// linkUnadmitted handles a new link to a peer that the network's rules do not admit.
func (a *admission) linkUnadmitted(now time.Time, l *link) {
	closeAt, isConnected := a.graceEnd(now, l.peer)
	switch {
	case !a.gate.isException(l.conn.Stat().Direction, l.remote()):
		l.closeWith(a.notAdmitted(l))
	case l.outbound() && !isConnected: // this host fetches blocks from the peer
	case len(a.removed) >= maxReturned:
		l.closeWith(a.notAdmitted(l))
	default:
		a.gate.told.Store(l.remote(), true)
		a.removed = append(a.removed, removedPeer{l, closeAt})
	}
}

// graceEnd returns when a new link to a removed member is closed, and whether the member has a link already. Such a member gains
// no time by a second link, which arises if a dial is in progress at its removal.
func (a *admission) graceEnd(now time.Time, p wire.PeerID) (closeAt time.Time, isConnected bool) {
	for _, r := range slices.Backward(a.removed) {
		if r.link.peer == p {
			return r.closeAt, true
		}
	}
	return now.Add(returnGrace), false
}

// hasClosingBlock reports whether a peer is a removed member that has the block that removed it.
func (a *admission) hasClosingBlock(l *link, hello wire.Hello) bool {
	return !l.admitted.Load() && !l.outbound() && hello.Tip >= a.cfg.Network.State().AdmittedUntil(l.key())
}

// closeRemoved disconnects the removed members whose time has ended.
func (a *admission) closeRemoved(now time.Time) {
	a.removed = slices.DeleteFunc(a.removed, func(r removedPeer) bool {
		if now.Before(r.closeAt) {
			return false
		}
		if !r.link.admitted.Load() { // otherwise the peer has been added again
			r.link.closeWith(a.notAdmitted(r.link))
		}
		return true
	})
}

// notAdmitted returns the Goodbye for a peer that the network's rules do not admit.
func (a *admission) notAdmitted(l *link) wire.Goodbye {
	text := "the network's rules do not admit this peer"
	if until := a.cfg.Network.State().AdmittedUntil(l.key()); until > 0 {
		text = fmt.Sprintf("the block at height %d has removed this peer from the network", until)
	}
	return wire.Goodbye{Code: wire.NotAdmitted, Text: text}
}

// checkBehind determines whether the host is behind. When the host has caught up, it disconnects the peers that its rules do
// not admit.
func (a *admission) checkBehind(now time.Time) {
	if now.Before(a.nextCheck) {
		return
	}
	a.nextCheck = now.Add(behindCheckEvery)
	if tip, _ := a.cfg.Status(); tip != a.tip || a.grewAt.IsZero() {
		a.tip, a.grewAt = tip, now
	}
	links := a.table.neighbourLinks()
	isBehind := a.gate.behind.Load()
	switch {
	case a.isDoubted.Swap(false) || !slices.ContainsFunc(links, func(l *link) bool { return l.admitted.Load() }):
		a.doubtedAt = now
		if isBehind {
			return
		}
		a.log.Info("this peer also dials peers that its rules do not admit, since the rules may be outdated", "neighbours", len(links))
	case !isBehind || now.Sub(a.doubtedAt) < minBehind || now.Sub(a.started) < minBehind || !a.tipConfirmed(now, links):
		return
	}
	a.gate.behind.Store(!isBehind)
	for _, l := range a.links {
		isRemoved := slices.ContainsFunc(a.removed, func(r removedPeer) bool { return r.link == l })
		if isBehind && !l.admitted.Load() && !isRemoved {
			l.closeWith(a.notAdmitted(l))
		}
	}
	a.members.AdmissionChanged(now, a.cfg.Network.rules().Admits)
}

// tipConfirmed reports whether the host has all blocks that the orderers had when they connected. As many orderers as have
// to sign a block must confirm this. The only orderer cannot confirm its own tip. It needs most of the peers that the rules
// name, since its ledger may be an old copy.
//
// The tip is not confirmed while the host fetches blocks from an unadmitted neighbour that claims to be ahead, since the
// orderers that the host knows may be former ones. The claim counts only as long as blocks arrive, unless the neighbour has deleted the
// next one: then none can, and catch-up needs the connection for a snapshot. A bootstrap peer that the rules have never admitted suggests
// that later rules exist, so it has to be a neighbour.
func (a *admission) tipConfirmed(now time.Time, neighbours []*link) bool {
	for _, b := range a.bootstrap {
		if !a.gate.admits(b.ID) && !a.gate.removed(b.ID) && !slices.ContainsFunc(neighbours, func(l *link) bool { return l.remote() == b.ID }) {
			return false
		}
	}
	r := a.cfg.Network.rules()
	confirmed := map[block.PublicKey]bool{}
	for _, l := range neighbours {
		isBelow := l.peerHello().Tip <= a.tip
		if !l.admitted.Load() && !isBelow && (now.Sub(a.grewAt) < claimTimeout || l.peerHello().Base > a.tip+1) {
			return false
		}
		confirmed[l.key()] = isBelow
	}
	confirmers := func(keys []block.PublicKey) (count, others int) {
		for _, k := range keys {
			if k == a.cfg.Key.Public() {
				continue
			}
			others++
			if confirmed[k] || a.confirmedByRecord(k, a.tip) {
				count++
			}
		}
		return count, others
	}
	if count, others := confirmers(r.Orderers); others > 0 {
		return count >= min(r.Threshold, others)
	}
	count, others := confirmers(r.Keys())
	return 2*count >= others
}

// confirmedByRecord reports whether a live member's record confirms the tip. This is used only in networks that are no full
// mesh, in which the orderers may be no neighbours.
func (a *admission) confirmedByRecord(k block.PublicKey, tip uint64) bool {
	if a.members.Size() <= 2*a.cfg.Neighbours {
		return false
	}
	m, found := a.members.Member(k)
	return found && m.State == membership.Alive && m.Height <= tip
}

// reportNotAdmitted records and logs that the network does not admit this host. It logs only the first of several reports,
// since all neighbours report the same.
func (a *admission) reportNotAdmitted(why string) {
	if a.table.refusal.Swap(&why) == nil {
		a.log.Warn("the network does not admit this peer", "why", why, "own", PeerIDFromKey(a.cfg.Key.Public()))
	}
}

// AssumeBehind tells the host that its ledger may lack blocks, whatever its neighbours report. For some seconds, the host then also dials
// bootstrap peers that its rules do not admit.
func (h *Host) AssumeBehind() { h.admission.isDoubted.Store(true) }

// NotAdmitted returns an error if this host has no neighbour because the network does not admit the host.
func (h *Host) NotAdmitted() error {
	if h.table.count() > 0 {
		return nil
	}
	if until := h.cfg.Network.State().AdmittedUntil(h.cfg.Key.Public()); until > 0 && until < math.MaxUint64 {
		return fmt.Errorf("the block at height %d has removed this peer from the network; it connects again once an administrator has added %s", until, h.ID())
	}
	if why := h.table.refusal.Load(); why != nil {
		return fmt.Errorf("no connection: %s; our identity is %s", *why, h.ID())
	}
	return nil
}
