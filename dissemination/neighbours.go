package dissemination

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/internal/text/refusal"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// The host also connects to some peers that the network's rules do not admit:
//
//   - While this peer is behind, its rules may be outdated. So it fetches ranges of blocks from such neighbours, which
//     judge this peer by their own, newer rules.
//   - A member that a closing block has removed remains connected for a few seconds, to fetch the closing block.
//
// Neighbours that are not admitted take part only in catch-up. They get no announcements, no transactions, and no blocks
// above the one that ended their admission.
//
// The same holds for a neighbour whose software cannot read headers of version 3, after the upgrade of the network. It continues as soon as
// its software has been updated.

// peerTable is what the loop and the goroutines that read from peers know of each neighbour.
type peerTable struct {
	*env
	unadmitted    perPeer[*wire.Hello] // the Hellos of the neighbours that are not admitted
	isNew         perPeer[bool]        // see awaitAdded
	hasNeighbours atomic.Bool          // the loop has an admitted neighbour
	credits       credits
	rangeReplies  rangeReplies
}

// awaitAdded waits until the loop has handled the start of a neighbour's connection, and the end of the one before. Until
// then the core for slices would drop the neighbour's batches.
func (t *peerTable) awaitAdded(p wire.PeerID) {
	if t.isNew.get(p) {
		t.inLoop(func(*loop, time.Time) {})
		t.isNew.forget(p)
	}
}

// admittedUntil returns the greatest height whose block a peer may have: see chain.State.AdmittedUntil. For outdated software it is
// the height below the network's upgrade.
func (t *peerTable) admittedUntil(p wire.PeerID) uint64 {
	state := t.cfg.Ledger.State()
	if upgradedAt := state.UpgradedAt(); upgradedAt > 0 && t.isOutdated(p) {
		return upgradedAt - 1
	}
	if r := state.Rules(); !r.Permissioned && len(r.Excluded) == 0 { // the common case need not decode the peer ID
		return math.MaxUint64
	}
	key, err := p2p.KeyFromPeerID(p)
	if err != nil {
		return 0
	}
	return state.AdmittedUntil(key)
}

func (t *peerTable) isOutdated(p wire.PeerID) bool {
	hello := t.connected.get(p)
	return hello != nil && hello.VersionHigh < p2p.VersionUpgrade
}

func (t *peerTable) admits(p wire.PeerID) bool { return t.admittedUntil(p) == math.MaxUint64 }

// cannotPublish returns the reason why this peer's transactions would reach no other peer, or no block. It returns nil if there is none.
func (d *Driver) cannotPublish() error {
	if !d.peers.admits(d.cfg.Self) {
		return refusal.With(refusal.NotAdmitted, fmt.Errorf("the network's rules after block %d do not admit this peer, so nobody would get the transaction: submit it to another peer", d.cfg.Ledger.Tip().Height))
	}
	return refusal.With(refusal.Halted, d.Halted())
}

// PeerUp implements p2p.Handler.
func (d *Driver) PeerUp(p wire.PeerID, hello wire.Hello) {
	d.peers.connected.set(p, &hello)
	d.peers.isNew.set(p, hello.VersionHigh >= p2p.VersionSlices)
	if !d.peers.admits(p) { // before the goroutines that read from the peer start
		d.peers.unadmitted.set(p, &hello)
	}
	inquiry := d.view.headerToShow(hello.Tip)
	d.post(func(l *loop, now time.Time) {
		if l.peers.admits(p) { // a block may have changed the rules meanwhile
			l.addNeighbour(now, p, hello)
			l.sendIfCurrent(p, inquiry)
			return
		}
		l.peers.unadmitted.set(p, &hello)
		l.core.SourceUp(now, p, hello.Tip, hello.Base)
		l.noteCatchupVersion(now, p, hello)
	})
}

// addNeighbour adds an admitted neighbour to all cores.
func (l *loop) addNeighbour(now time.Time, p wire.PeerID, hello wire.Hello) {
	l.peers.unadmitted.forget(p)
	l.neighbours = append(l.neighbours, p)
	l.updateReach()
	if l.host != nil { // while it was not admitted, the end of its pause was ignored
		l.host.SetPaused(p, false)
	}

	delay := l.cfg.Host.Path(p).Delay
	l.publisher.with(func(c *txroute.Core, now time.Time) {
		c.PeerUp(now, p, hello.VersionHigh >= p2p.VersionRouting, delay)
		if hello.VersionHigh >= p2p.VersionSlices {
			c.SupportsSlices(now, p, delay, hello.VersionHigh < p2p.VersionPredecessors)
		}
	})
	l.core.PeerUp(now, p, hello.Tip, hello.Base)
	if hello.VersionHigh >= p2p.VersionObserve {
		l.core.SupportsObserve(now, p)
	}
	if hello.VersionHigh >= p2p.VersionArrivalDetails {
		l.core.SupportsArrivalDetails(p)
	}
	if hello.VersionHigh >= p2p.VersionBFT {
		l.core.SupportsForests(now, p)
	}
	if hello.VersionHigh >= p2p.VersionPartialSeals {
		l.core.SupportsPartialSeals(p)
	}
	l.noteCatchupVersion(now, p, hello)
	l.core.SetPath(p, l.cfg.Host.Path(p))
	l.poolSync.connectedAt.set(p, now)
	l.reconciler.PeerUp(now, p)
	if l.cfg.Host.Selected(p) {
		l.prefer(p)
	}
	l.finality.PeerUp(p)
}

// removeNeighbour removes a neighbour from all cores.
func (l *loop) removeNeighbour(now time.Time, p wire.PeerID) {
	l.neighbours = slices.DeleteFunc(l.neighbours, func(q wire.PeerID) bool { return q == p })
	l.updateReach()
	l.publisher.with(func(c *txroute.Core, now time.Time) { c.PeerDown(now, p) })
	l.core.PeerDown(now, p)
	l.finality.PeerDown(p)
	delete(l.knowsRefutations, p)
	l.reconciler.PeerDown(p)
	l.poolSync.connectedAt.forget(p)
	l.peers.rangeReplies.forget(p)
	if l.gossipLog != nil {
		delete(l.gossipLog.asked, p)
	}
}

// PeerLeaving implements p2p.LeavingHandler.
func (d *Driver) PeerLeaving(p wire.PeerID) {
	d.post(func(l *loop, now time.Time) {
		l.core.PeerLeaving(now, p)
		l.avoidRoute(p)
	})
}

// SetDead sets whether the failure detector holds a neighbour for dead. A p2p.Host calls it.
func (d *Driver) SetDead(p wire.PeerID, isDead bool) {
	d.post(func(l *loop, _ time.Time) { l.core.SetDead(p, isDead) })
}

// avoidRoute routes transactions around a neighbour whose connection is about to end.
func (l *loop) avoidRoute(p wire.PeerID) {
	l.publisher.with(func(c *txroute.Core, now time.Time) { c.PeerLeaving(now, p) })
}

// PeerDown implements p2p.Handler.
func (d *Driver) PeerDown(p wire.PeerID) {
	d.server.answers.forget(p)
	d.peers.connected.forget(p)
	d.peers.isNew.forget(p)
	d.post(func(l *loop, now time.Time) {
		l.removeNeighbour(now, p)
		for _, t := range append(d.laneLimits[:], l.server.diskReadLimit, l.server.rangeLimit, l.inflow.staleGossipLimit, l.inflow.stalePushLimit, l.inflow.ignoredGossipLimit, l.inflow.relayLimit, l.poolSync.limit) {
			t.forgetPaid()
		}
		if l.peers.connected.get(p) == nil { // otherwise the loop's last requests may have left on the next connection
			l.peers.unadmitted.forget(p)
			l.peers.credits.forget(p)
			l.poolSync.outstanding.forget(p)
		}
	})
}

// updateAdmitted applies changed rules to the neighbours. A neighbour that is no longer admitted learns the height of the
// closing block that removed it, so that it can fetch the block.
func (l *loop) updateAdmitted(now time.Time) {
	for _, p := range l.peers.unadmitted.list() {
		if l.peers.admits(p) {
			l.addNeighbour(now, p, *l.peers.unadmitted.get(p))
		}
	}
	for _, p := range slices.Clone(l.neighbours) {
		if until := l.peers.admittedUntil(p); until != math.MaxUint64 {
			l.peers.unadmitted.set(p, cmp.Or(l.peers.connected.get(p), &wire.Hello{}))
			l.removeNeighbour(now, p)
			l.send(p, &message.Tip{Height: until})
		}
	}
}

// handleUnadmitted handles a message of a neighbour that is not admitted. Of such a neighbour, this peer only fetches
// ranges of blocks and refutations, and it answers only requests for ranges.
func (d *Driver) handleUnadmitted(from wire.PeerID, m message.Message) error {
	switch m := m.(type) {
	case *message.Chunk:
		return d.onChunk(from, m)
	case *message.GetRange:
		d.server.onGetRange(from, m)
	case *message.Announce:
		d.setSourceTip(from, max(m.Block.Height, 1)-1) // the neighbour has at least the blocks below the announced one
	case *message.Tip:
		d.setSourceTip(from, m.Height)
	case *message.Evidence:
		if snapshot, ok := chain.CutRefutation(m.Proof); ok {
			return d.onRefutation(from, snapshot)
		}
	default:
	}
	return nil
}

// setSourceTip passes the height of a neighbour's chain to catch-up. The height is a mere claim, for which catch-up
// penalizes the neighbour if it does not send the blocks.
func (d *Driver) setSourceTip(from wire.PeerID, height uint64) {
	d.post(func(l *loop, now time.Time) { l.core.PeerTip(now, from, height) })
}
