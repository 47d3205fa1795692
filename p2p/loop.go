package p2p

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"grapevine/dissemination/deadline"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// Events of the loop.
type (
	linkUp        struct{ link *link } // the link of a new connection has begun
	linkDown      struct{ link *link } // the link is about to end
	linkDone      struct{ link *link } // the link has ended, and PeerDown has returned
	helloReceived struct {
		link  *link
		hello wire.Hello
	}
	beginReceived      struct{ link *link }
	probeReplyReceived struct {
		link  *link
		reply wire.ProbeReply
	}
	neighbourUp        struct{ link *link } // PeerUp is about to be called
	membershipReceived struct {
		link *link
		msg  membership.Message
	}
	call         func(now time.Time) // the loop calls the function, which may use loopState and must not block
	rulesChanged struct{}
	rivalProven  struct { // an older node runs with this host's identity
		rival wire.ProbeReply // the signed reply of the older node
		by    wire.PeerID     // the peer that has sent the proof
	}
)

// loopState is owned by the loop.
type loopState struct {
	pairings       pairings
	admission      admission
	dials          *dials
	cancelDial     map[peer.ID]context.CancelFunc // of the dials in progress
	members        *membership.Core
	memberLog      memberLog
	nextTopicCheck time.Time // when checkTopic is next due
	nextDescribe   time.Time // when the content of the own member record is next determined
}

// pairings has the links that the loop knows, and the pairing of each peer, which decides which of its links is used.
type pairings struct {
	self   wire.PeerID
	timing *timing
	log    *slog.Logger

	byPeer       map[wire.PeerID]*pairing
	links        map[uint64]*link      // by link ID
	lastPromoted map[wire.PeerID]*link // the last promoted link to each peer; PeerUp for the next link waits until that link is done
}

// loop handles events and timers. Its goroutine is the only one that accesses loopState. It
// blocks only in its select.
func (h *Host) loop(ctx context.Context) error {
	if err := h.startMembership(time.Now()); err != nil {
		return err
	}
	h.members.Remember(time.Now(), contactsOf(h.lastNeighbours))
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			h.members.Leave(time.Now())
			return h.applyMembership(time.Now())
		case ev := <-h.events:
			if err := h.handle(time.Now(), ev); err != nil {
				return err
			}
		case <-timer.C:
		}
		now := time.Now()
		for _, p := range h.pairings.byPeer {
			if deadline.Due(p.deadline(), now) {
				p.tick(now)
			}
		}
		h.checkTopic(now)
		h.admission.closeRemoved(now)
		h.admission.checkBehind(now)
		for _, p := range h.pairings.byPeer {
			h.pairings.apply(p)
		}
		if err := h.tickMembership(now); err != nil {
			return err
		}
		for _, info := range h.dials.due(now) {
			h.startDial(ctx, info)
		}
		timer.Reset(time.Until(h.deadline()))
	}
}

// deadline returns when the next timer of any core is due.
func (h *Host) deadline() time.Time {
	next := deadline.Earliest(h.nextTopicCheck, h.dials.deadline(), h.members.Deadline(), h.memberLog.windowEnd)
	for _, p := range h.pairings.byPeer {
		next = deadline.Earliest(next, p.deadline())
	}
	for _, r := range h.admission.removed {
		next = deadline.Earliest(next, r.closeAt)
	}
	return next
}

// handle handles an event. An error ends the loop.
func (h *Host) handle(now time.Time, ev any) error {
	switch ev := ev.(type) {
	case linkUp:
		h.linkBegun(now, ev.link)
	case linkDown:
		h.linkEnded(now, ev.link)
	case linkDone:
		if h.pairings.lastPromoted[ev.link.peer] == ev.link {
			delete(h.pairings.lastPromoted, ev.link.peer)
		}
	case helloReceived:
		if p := h.pairings.pairingOf(ev.link); p != nil {
			h.onHello(now, p, ev.link, ev.hello)
		}
	case beginReceived:
		if p := h.pairings.pairingOf(ev.link); p != nil {
			p.onBegin(now, ev.link.id)
		}
	case probeReplyReceived:
		if p := h.pairings.pairingOf(ev.link); p != nil {
			p.onProbeReply(now, ev.link.id, ev.reply)
		}
	case neighbourUp:
		if h.pairings.links[ev.link.id] != nil { // the link may have ended meanwhile
			h.admission.joinMembership(now, ev.link)
		}
		h.saveSoon()
	case membershipReceived:
		if d, ok := ev.msg.(*membership.Delta); ok { // the rules may have changed since checkRecords
			d.Records = h.cfg.Network.admittedRecords(d.Records)
		}
		h.members.Receive(now, ev.link.key(), ev.msg)
	case call:
		ev(now)
	case rulesChanged:
		h.admission.onRulesChanged(now)
		h.saveSoon()
		return h.reserve()
	case rivalProven:
		return fmt.Errorf("%w: another node with the ID %s has been running since %s, as a signed reply from %s proves; stop one of the two nodes, or give this node a key of its own",
			ErrSameIdentity, h.ID(), ev.rival.Started.UTC().Format(time.RFC3339), ev.by)
	default:
		panic(fmt.Sprintf("p2p: event of type %T", ev))
	}
	return nil
}

// linkBegun adds a link. It closes the link if the peer is refused or not admitted, since this may have changed after the
// gater's check.
func (h *Host) linkBegun(now time.Time, l *link) {
	h.pairings.links[l.id] = l
	h.pairings.ensurePairing(l.peer).onConnected(now, l.id)
	h.dials.connected(l.remote())
	if g := h.refusalOf(now, l.peer); g != nil {
		l.closeWith(*g)
	}
	l.updateAdmitted()
	if !l.admitted.Load() {
		h.admission.linkUnadmitted(now, l)
	}
}

// closeLinksTo closes all connections to a peer with a Goodbye.
func (ps *pairings) closeLinksTo(p wire.PeerID, g wire.Goodbye) {
	for _, l := range ps.links {
		if l.peer == p {
			l.closeWith(g)
		}
	}
}

// pairingOf returns the pairing of a link's peer. It returns nil if the link has ended, since the loop
// ignores further events of such a link.
func (ps *pairings) pairingOf(l *link) *pairing {
	if ps.links[l.id] == nil {
		return nil
	}
	return ps.byPeer[l.peer]
}

// ensurePairing returns the pairing of a peer, and creates it if there is none.
func (ps *pairings) ensurePairing(p wire.PeerID) *pairing {
	pair := ps.byPeer[p]
	if pair == nil {
		pair = &pairing{chooser: ps.self < p, timing: *ps.timing}
		ps.byPeer[p] = pair
	}
	return pair
}

// idleGrace is how long a new neighbour that has delivered nothing is protected from replacement. Even a network
// with little traffic produces a few blocks in this time (a guess).
const idleGrace = 2 * time.Minute

// deliveredFor is how long a neighbour is protected from replacement after it has delivered a valid block or transaction.
// The time is limited, since an attacker could otherwise keep all places forever with one transaction per identity (a
// guess).
const deliveredFor = 10 * time.Minute

// replaceNeighbour disconnects a neighbour to make room for the peer of link l. It selects the newest neighbour that this
// host has not selected and that has delivered nothing valid recently. If this host has selected the new peer, idleGrace
// does not protect the others. replaceNeighbour returns false if there is no neighbour to replace.
func (h *Host) replaceNeighbour(now time.Time, l *link) bool {
	var victim *link
	for _, m := range h.table.neighbourLinks() {
		hasDelivered := m.preferred() && now.Sub(h.started)-time.Duration(m.delivered.Load()) < deliveredFor
		inGracePeriod := !l.selected && now.Sub(m.upSince) < idleGrace
		if m.selected || hasDelivered || inGracePeriod || h.cfg.isFellow(m.remote()) { // it may have become an orderer since it connected
			continue
		}
		// Select the newest neighbour, or among equally new ones the one with the lowest ID.
		if victim == nil || m.upSince.After(victim.upSince) || m.upSince.Equal(victim.upSince) && m.peer < victim.peer {
			victim = m
		}
	}
	if victim == nil {
		return false
	}
	victim.closeWith(wire.Goodbye{Code: wire.Full, Text: "replaced by another neighbour, since you have recently delivered nothing valid"})
	return true
}

// onHello handles a Hello that has passed all checks. If there is no place for another neighbour, it closes the link.
func (h *Host) onHello(now time.Time, pair *pairing, l *link, hello wire.Hello) {
	if h.admission.hasClosingBlock(l, hello) {
		l.closeWith(h.admission.notAdmitted(l))
		return
	}
	if pair.used == nil {
		used := 0
		for _, p := range h.pairings.byPeer {
			if p.used != nil {
				used++
			}
		}
		limit := h.cfg.MaxNeighbours
		if !l.outbound() && !l.selected { // a quarter of the places is reserved for peers that this host has selected
			limit -= limit / 4
		}
		if used >= limit && !h.replaceNeighbour(now, l) && !h.cfg.isFellow(l.remote()) {
			l.closeWith(wire.Goodbye{Code: wire.Full, Text: fmt.Sprintf("there is no free place: %d neighbours", used)})
			return
		}
	}
	pair.onHello(now, l.id, hello)
}

// linkEnded removes a link that is about to end, and logs the cause.
func (h *Host) linkEnded(now time.Time, l *link) {
	delete(h.pairings.links, l.id)
	h.admission.leaveMembership(now, l)
	pair := h.pairings.ensurePairing(l.peer)
	pair.onDisconnected(now, l.id)
	cause, helloReceived := l.end()
	switch {
	case errors.Is(cause, errNotAdmitted):
		h.dials.refused(now, l.remote())
	case l.outbound() && !helloReceived && cause != nil && noHelloReason(cause) == gateReason:
		h.dials.refused(now, l.remote())
		h.noteGateRefusal(l, cause)
	}
	if pair.empty() {
		h.pairings.apply(pair)
		delete(h.pairings.byPeer, l.peer)
		lifetime := time.Duration(0)
		if !l.upSince.IsZero() {
			lifetime = now.Sub(l.upSince)
		}
		h.dials.disconnected(now, l.remote(), lifetime)
		h.forgetAddrs(l.remote())
	}
	switch {
	case !l.upSince.IsZero():
		h.log.Info("neighbour down", "peer", l.peer, "cause", l.endText())
	case l.outbound():
		if helloReceived {
			h.members.Reached(now, l.key(), l.conn.RemoteMultiaddr().String())
		}
		h.reportDialFailure(now, l.remote())
		if !helloReceived && cause != nil && !errors.Is(cause, errGoodbye) {
			h.logNoHello(l, cause)
			break
		}
		fallthrough
	default:
		h.log.Debug("connection ended", "peer", l.peer, "cause", l.endText())
	}
}

const (
	topicCheckEvery = 5 * time.Second
	topicGrace      = 15 * time.Second // time after which GossipSub must have reached a new neighbour
)

// checkTopic disconnects neighbours that GossipSub does not reach: GossipSub opens new streams only for a new
// connection. checkTopic also checks the clocks.
func (h *Host) checkTopic(now time.Time) {
	if now.Before(h.nextTopicCheck) {
		return
	}
	h.nextTopicCheck = now.Add(topicCheckEvery)
	h.checkClocks(now)
	for _, l := range h.table.neighbourLinks() {
		if l.admitted.Load() && now.Sub(l.upSince) > topicGrace && !h.topic.tracer.reaches(l.remote()) {
			h.metrics.pubsub.WithLabelValues("neighbour not reached").Inc()
			h.log.Warn("GossipSub does not reach a neighbour: connecting anew", "peer", l.peer)
			l.fail(errors.New("GossipSub does not reach the peer"))
		}
	}
}

// apply carries out a pairing's effects.
func (ps *pairings) apply(pair *pairing) {
	for _, e := range pair.effects() {
		switch e := e.(type) {
		case promote:
			if l := ps.links[e.link]; l != nil {
				ps.promote(l, e.sendBegin)
			}
		case probe:
			if l := ps.links[e.link]; l != nil {
				l.sendControl(wire.Probe{Rival: e.rival})
			}
		case closeLink:
			if l := ps.links[e.link]; l != nil {
				if e.goodbye.Code == wire.SameIdentity {
					ps.log.Warn("two nodes run with one identity: the younger is told to stop", "peer", l.peer, "addr", l.conn.RemoteMultiaddr().String())
				}
				l.closeWith(e.goodbye)
			}
		}
	}
}

// promote puts a link into use, once the previous link to the same peer is done.
func (ps *pairings) promote(l *link, sendBegin bool) {
	p := promotion{sendBegin: sendBegin}
	if previous := ps.lastPromoted[l.peer]; previous != nil {
		p.previousDone = previous.done
	}
	ps.lastPromoted[l.peer] = l
	l.promoted <- p // does not block: the channel has a buffer, and a link is promoted only once
}
