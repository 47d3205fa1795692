package p2p

import (
	"fmt"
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
// neighbours. While it is behind, it also dials bootstrap peers, remembered neighbours and peers found by MDNS that its
// rules do not admit. It only fetches blocks from them, and each block proves itself. They judge this host by their own
// rules.
//
// The host accepts no connection from a peer that its rules do not admit, with one exception: a removed member may connect
// once, for a short time, to fetch the block that has removed it. So a member that was not connected at that time learns of
// its removal too.
//
// A liar who keeps a host behind gains nothing. The unadmitted peers that the host dials are those that its operator has named,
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

// admissionState belongs to the loop, except for refusal.
type admissionState struct {
	aloneAt   time.Time     // the last time at which the host had no admitted neighbour; zero: since the start
	nextCheck time.Time     // when checkBehind is next due
	removed   []removedPeer // connected peers whose admission has ended
	tip       uint64        // height of the ledger at the last check
	grewAt    time.Time     // when tip last changed

	refusal atomic.Pointer[string] // why the network does not admit this host; nil: no refusal since the last neighbour connected
}

// removedPeer is a link to a removed member, which is closed at a time.
type removedPeer struct {
	link    *link
	closeAt time.Time
}

// mayDial reports whether the host may dial a peer.
func (h *Host) mayDial(k block.PublicKey) bool {
	return h.gate.behind.Load() || h.cfg.Network.rules().Admits(k)
}

// updateAdmitted updates link.admitted, and returns the previous value.
func (h *Host) updateAdmitted(l *link) (before bool) {
	return l.admitted.Swap(h.cfg.Network.admits(l.remote()))
}

// joinMembership adds a neighbour to the membership core, unless the network's rules do not admit the neighbour.
func (h *Host) joinMembership(now time.Time, l *link) {
	if l.inMembership || !l.admitted.Load() {
		return
	}
	l.inMembership = true
	h.members.PeerUp(now, l.key(), l.conn.RemoteMultiaddr().String())
	if l.knowsTags() {
		h.members.EnableTags(now, l.key())
	}
	h.members.SetRoundTrip(l.key(), 2*h.Path(l.peer).Delay) // Delay is the one-way delay
}

func (h *Host) leaveMembership(now time.Time, l *link) {
	if l.inMembership {
		l.inMembership = false
		h.members.PeerDown(now, l.key())
	}
}

// onRulesChanged applies changed rules to all connections and members.
func (h *Host) onRulesChanged(now time.Time) error {
	state := h.cfg.Network.State()
	r := state.Rules()
	h.members.SetRules(r.Orderers, r.Permissioned)
	for _, l := range h.links {
		switch before := h.updateAdmitted(l); {
		case l.admitted.Load() && h.isInUse(l):
			h.joinMembership(now, l)
		case before && !l.admitted.Load():
			h.log.Info("a block has removed a neighbour from the network", "peer", l.peer, "height", state.AdmittedUntil(l.key()))
			h.leaveMembership(now, l)
			h.removed = append(h.removed, removedPeer{l, now.Add(removalGrace)})
		}
	}
	h.members.AdmissionChanged(now, r.Admits)
	h.gate.told.Range(func(p, _ any) bool {
		if h.gate.admits(p.(peer.ID)) {
			h.gate.told.Delete(p)
		}
		return true
	})
	if until := state.AdmittedUntil(h.cfg.Key.Public()); until != math.MaxUint64 && !h.gate.behind.Load() {
		h.reportNotAdmitted(fmt.Sprintf("the block at height %d has removed this peer from the network", until))
	}
	return h.reserved.update(h.cfg.Network.named(), h.allowlist())
}

// linkUnadmitted handles a new link to a peer that the network's rules do not admit.
func (h *Host) linkUnadmitted(now time.Time, l *link) {
	closeAt, isConnected := h.graceEnd(now, l.peer)
	switch {
	case !h.gate.isException(l.conn.Stat().Direction, l.remote()):
		l.closeWith(h.notAdmitted(l))
	case l.outbound() && !isConnected: // this host fetches blocks from the peer
	case len(h.removed) >= maxReturned:
		l.closeWith(h.notAdmitted(l))
	default:
		h.gate.told.Store(l.remote(), true)
		h.removed = append(h.removed, removedPeer{l, closeAt})
	}
}

// graceEnd returns when a new link to a removed member is closed, and whether the member has a link already. Such a member gains
// no time by a second link, which arises if a dial is in progress at its removal.
func (s *admissionState) graceEnd(now time.Time, p wire.PeerID) (closeAt time.Time, isConnected bool) {
	for _, r := range slices.Backward(s.removed) {
		if r.link.peer == p {
			return r.closeAt, true
		}
	}
	return now.Add(returnGrace), false
}

// hasClosingBlock reports whether a peer is a removed member that has the block that removed it.
func (h *Host) hasClosingBlock(l *link, hello wire.Hello) bool {
	return !l.admitted.Load() && !l.outbound() && hello.Tip >= h.cfg.Network.State().AdmittedUntil(l.key())
}

// closeRemoved disconnects the removed members whose time has ended.
func (h *Host) closeRemoved(now time.Time) {
	h.removed = slices.DeleteFunc(h.removed, func(r removedPeer) bool {
		if now.Before(r.closeAt) {
			return false
		}
		if !r.link.admitted.Load() { // otherwise the peer has been added again
			r.link.closeWith(h.notAdmitted(r.link))
		}
		return true
	})
}

// notAdmitted returns the Goodbye for a peer that the network's rules do not admit.
func (h *Host) notAdmitted(l *link) wire.Goodbye {
	text := "the network's rules do not admit this peer"
	if until := h.cfg.Network.State().AdmittedUntil(l.key()); until > 0 {
		text = fmt.Sprintf("the block at height %d has removed this peer from the network", until)
	}
	return wire.Goodbye{Code: wire.NotAdmitted, Text: text}
}

// checkBehind determines whether the host is behind. When the host has caught up, it disconnects the peers that its rules do
// not admit.
func (h *Host) checkBehind(now time.Time) {
	if now.Before(h.nextCheck) {
		return
	}
	h.nextCheck = now.Add(behindCheckEvery)
	if tip, _ := h.cfg.Status(); tip != h.tip || h.grewAt.IsZero() {
		h.tip, h.grewAt = tip, now
	}
	links := h.neighbourLinks()
	isBehind := h.gate.behind.Load()
	switch {
	case !slices.ContainsFunc(links, func(l *link) bool { return l.admitted.Load() }):
		h.aloneAt = now
		if isBehind {
			return
		}
		h.log.Info("no neighbours: this peer also dials peers that its rules do not admit, since the rules may be outdated")
	case !isBehind || now.Sub(h.aloneAt) < minBehind || now.Sub(h.started) < minBehind || !h.tipConfirmed(now, links):
		return
	}
	h.gate.behind.Store(!isBehind)
	for _, l := range h.links {
		isRemoved := slices.ContainsFunc(h.removed, func(r removedPeer) bool { return r.link == l })
		if isBehind && !l.admitted.Load() && !isRemoved {
			l.closeWith(h.notAdmitted(l))
		}
	}
	h.members.AdmissionChanged(now, h.cfg.Network.rules().Admits)
}

// tipConfirmed reports whether the host has all blocks that the orderers had when they connected. As many orderers as have
// to sign a block must confirm this. The only orderer cannot confirm its own tip. It needs most of the peers that the rules
// name, since its ledger may be an old copy.
//
// The tip is not confirmed while the host fetches blocks from an unadmitted neighbour that claims to be ahead, since the
// orderers that the host knows may be former ones. The claim counts only as long as blocks arrive.
func (h *Host) tipConfirmed(now time.Time, neighbours []*link) bool {
	r := h.cfg.Network.rules()
	confirmed := map[block.PublicKey]bool{}
	for _, l := range neighbours {
		isBelow := l.peerHello().Tip <= h.tip
		if !l.admitted.Load() && !isBelow && now.Sub(h.grewAt) < claimTimeout {
			return false
		}
		confirmed[l.key()] = isBelow
	}
	confirmers := func(keys []block.PublicKey) (count, others int) {
		for _, k := range keys {
			if k == h.cfg.Key.Public() {
				continue
			}
			others++
			if confirmed[k] || h.confirmedByRecord(k, h.tip) {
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
func (h *Host) confirmedByRecord(k block.PublicKey, tip uint64) bool {
	if h.members.Size() <= 2*h.cfg.Neighbours {
		return false
	}
	m, found := h.members.Member(k)
	return found && m.State == membership.Alive && m.Height <= tip
}

// reportNotAdmitted records and logs that the network does not admit this host. It logs only the first of several reports,
// since all neighbours report the same.
func (h *Host) reportNotAdmitted(why string) {
	if h.refusal.Swap(&why) == nil {
		h.log.Warn("the network does not admit this peer", "why", why, "own", h.ID())
	}
}

// NotAdmitted returns an error if this host has no neighbour because the network does not admit the host.
func (h *Host) NotAdmitted() error {
	h.mu.RLock()
	hasNeighbour := len(h.neighbours) > 0
	h.mu.RUnlock()
	if hasNeighbour {
		return nil
	}
	if until := h.cfg.Network.State().AdmittedUntil(h.cfg.Key.Public()); until > 0 && until < math.MaxUint64 {
		return fmt.Errorf("the block at height %d has removed this peer from the network; it connects again once an administrator has added %s", until, h.ID())
	}
	if why := h.refusal.Load(); why != nil {
		return fmt.Errorf("no connection: %s; our identity is %s", *why, h.ID())
	}
	return nil
}
