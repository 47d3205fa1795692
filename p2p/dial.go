package p2p

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/internal/p2p/upkeep"
	"grapevine/p2p/wire"
)

const (
	stableAfter = 10 * time.Second // minimum lifetime of a connection that resets the back-off
	maxDials    = 16               // maximum number of simultaneous dials
)

// dials schedules dials to the peers that the membership core selects. The exponential back-off of
// dials replaces that of libp2p. dials is a core: the loop owns it, and the time is an argument.
type dials struct {
	rng     *rand.Rand
	targets []*target // sorted by ID
	active  int       // number of dials in progress
	// isUrgent reports whether a peer is dialled even beyond maxDials. The number of such peers must be bounded.
	isUrgent func(peer.ID) bool
}

// target is a peer to connect to. At most one of dialling and linked is set.
type target struct {
	upkeep.Backoff
	info     peer.AddrInfo
	dialling bool      // a dial is in progress
	linked   bool      // there is a connection
	next     time.Time // time of the next dial; unused while dialling or linked is set
	logAt    int       // number of failures at which the next log line is due

	isRetry     bool // the current or next dial follows a failure
	isAbandoned bool // the dial in progress is being cancelled: see hasten
}

func newDials(seed uint64) *dials {
	return &dials{rng: rand.New(rand.NewPCG(seed, 1)), isUrgent: func(peer.ID) bool { return false }}
}

// add adds a peer to connect to. If the peer is already a target, add updates its addresses.
// linked reports whether there already is a connection to the peer.
func (d *dials) add(info peer.AddrInfo, linked bool) {
	i, ok := d.search(info.ID)
	if ok {
		d.targets[i].info = info
		return
	}
	d.targets = slices.Insert(d.targets, i, &target{info: info, linked: linked})
}

// hasten makes the next dial to a target due, and keeps the following delays short. It reports whether the caller must cancel
// the dial in progress. That one has begun during the outage, so its handshake may not retransmit for seconds. Its successor is
// never cancelled, or repeated news of a peer could prevent every connection.
func (d *dials) hasten(now time.Time, p peer.ID) (mustCancel bool) {
	t := d.find(p)
	if t == nil || t.Failures == 0 {
		return false
	}
	t.next, t.Since = now, now

	mustCancel = t.dialling && t.isRetry && !t.linked
	if mustCancel {
		t.isRetry, t.isAbandoned = false, true
	}
	return mustCancel
}

// remove removes a peer.
func (d *dials) remove(p peer.ID) {
	if i, ok := d.search(p); ok {
		if d.targets[i].dialling {
			d.active--
		}
		d.targets = slices.Delete(d.targets, i, i+1)
	}
}

// due returns the peers to dial now. The caller must call ended after each dial. The peers that have been due for the
// longest time come first. So many unreachable peers do not delay dials to the other peers for long.
func (d *dials) due(now time.Time) []peer.AddrInfo {
	var list []*target
	for _, t := range d.targets {
		if !t.dialling && !t.linked && !now.Before(t.next) {
			list = append(list, t)
		}
	}
	slices.SortStableFunc(list, func(a, b *target) int { return a.next.Compare(b.next) })
	var out []peer.AddrInfo
	for _, t := range list {
		if !d.hasPlace(t) {
			continue
		}
		t.dialling = true
		d.active++
		out = append(out, t.info)
	}
	return out
}

// hasPlace reports whether the dials in progress allow one to a target.
func (d *dials) hasPlace(t *target) bool { return d.active < maxDials || d.isUrgent(t.info.ID) }

// deadline returns when the next dial is due. Zero means never.
func (d *dials) deadline() time.Time {
	var next time.Time
	for _, t := range d.targets {
		if !t.dialling && !t.linked && (next.IsZero() || t.next.Before(next)) && d.hasPlace(t) {
			next = t.next
		}
	}
	return next
}

// connected notes a link to a peer, whichever side has dialled.
func (d *dials) connected(p peer.ID) {
	if t := d.find(p); t != nil {
		t.linked = true
	}
}

// disconnected notes that the last link to a peer has ended. lifetime is how long the peer was a
// neighbour.
func (d *dials) disconnected(now time.Time, p peer.ID, lifetime time.Duration) {
	t := d.find(p)
	if t == nil {
		return
	}
	t.linked = false
	if lifetime >= stableAfter {
		t.Failures, t.logAt = 0, 0
	}
	d.failed(now, t)
}

// refused notes that a peer does not admit this host. Since the next block may admit the host, the delay between dials remains
// short.
func (d *dials) refused(now time.Time, p peer.ID) {
	if t := d.find(p); t != nil {
		t.Since = now
	}
}

// ended notes the end of a dial. The loop has called connected before if there is a new link. Without a link, the dial
// counts as a failure even if libp2p returned a connection: that may be an old connection that is about to close.
func (d *dials) ended(now time.Time, p peer.ID) {
	t := d.find(p)
	if t == nil || !t.dialling {
		return
	}

	if !t.linked && !t.isAbandoned {
		d.failed(now, t)
	}
	t.dialling, t.isAbandoned = false, false
	d.active--
}

// failed counts a failure and determines the time of the next dial.
func (d *dials) failed(now time.Time, t *target) {
	t.next = now.Add(t.Failed(now, d.rng))
	t.isRetry = true
}

// shouldLog reports whether the caller has to log a failure. The first failure is logged. Each further line is logged
// when the number of failures has at least doubled since the last line. The number may skip a power of two, since a
// connection that ends at once may count as two failures.
func (d *dials) shouldLog(p peer.ID) bool {
	t := d.find(p)
	switch {
	case t == nil:
		return true
	case t.Failures < t.logAt:
		return false
	}
	t.logAt = max(1, 2*t.Failures)
	return true
}

// hasFailed reports whether a peer is dialled again after a failure.
func (d *dials) hasFailed(p peer.ID) bool {
	t := d.find(p)
	return t != nil && t.Failures > 0
}

func (d *dials) find(p peer.ID) *target {
	i, ok := d.search(p)
	if !ok {
		return nil
	}
	return d.targets[i]
}

// search returns the index of a peer in targets, and whether the peer was found.
func (d *dials) search(p peer.ID) (int, bool) {
	return slices.BinarySearchFunc(d.targets, p, func(t *target, p peer.ID) int { return cmp.Compare(t.info.ID, p) })
}

// startDial runs a dial that the loop can cancel.
func (h *Host) startDial(ctx context.Context, info peer.AddrInfo) {
	info = h.withOtherTransport(info)
	ctx, cancel := context.WithCancel(ctx)
	h.cancelDial[info.ID] = cancel

	h.running.Go(func() {
		defer cancel()
		h.dial(ctx, info)
	})
}

// errDialCancelled ends a dial that this host has given up. It says nothing about the peer.
var errDialCancelled = errors.New("the dial was cancelled")

// dial makes one attempt to connect to a peer.
func (h *Host) dial(ctx context.Context, info peer.AddrInfo) {
	err := h.dialer.reach(ctx, info)
	if err != nil && ctx.Err() != nil {
		err = errDialCancelled
	}
	h.post(call(func(now time.Time) { h.dialEnded(now, info.ID, err) }))
}

// dialAddrs dials addresses without DNS names. It first clears libp2p's back-off for the peer.
// network.WithForceDirectDial would bypass the back-off too, but libp2p v0.51.0 panics if the host is
// closed during such a dial.
func (d *dialer) dialAddrs(ctx context.Context, p peer.ID, addrs []ma.Multiaddr) error {
	ctx, cancel := context.WithTimeout(ctx, upkeep.DialTimeout)
	defer cancel()
	d.swarm.Peerstore().ClearAddrs(p) // the stored addresses may be outdated
	d.swarm.Peerstore().AddAddrs(p, addrs, peerstore.PermanentAddrTTL)
	d.swarm.Backoff().Clear(p)
	_, err := d.swarm.DialPeer(ctx, p)
	return err
}

// dialEnded handles the result of a dial.
func (h *Host) dialEnded(now time.Time, p peer.ID, err error) {
	delete(h.cancelDial, p)
	h.dials.ended(now, p)
	if errors.Is(err, errDialCancelled) {
		return
	}

	err = h.explainCertificate(now, err)
	if err == nil {
		h.metrics.dials.WithLabelValues("connected").Inc()
		return
	}
	h.metrics.dials.WithLabelValues("failed").Inc()
	h.reportDialFailure(now, p)
	h.noteDialFailure(p, err)

	isMissingFellow := h.cfg.isFellow(p) && h.table.neighbourLink(wire.PeerID(p.String())) == nil
	isNeeded := h.addrs.isBootstrap(p) || isMissingFellow
	if isNeeded && !h.hasLeft(p) && h.dials.shouldLog(p) {
		h.log.Warn("cannot connect", "peer", p.String(), "err", err, "again", "goes on trying; is the peer running, its address right, and our identity admitted?")
	}
}
