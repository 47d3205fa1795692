package membership

import (
	"slices"
	"time"

	"grapevine/block"
)

// A peer is missing if this one knows an address of it, but it is no live member: it has died, has left, or has not been heard of since
// the start. Gossip cannot report its return if the two are in different partitions, so somebody has to keep dialling.

// Remember replaces the peers that the driver stores for the next start: the orderers and a few neighbours. The core dials them while they
// are missing, and adds these addresses to every Connect for them. The caller must not modify the list afterwards.
func (c *Core) Remember(now time.Time, peers []Contact) {
	sel := &c.selection
	before := sel.stored
	sel.stored = peers

	for _, p := range peers {
		if !slices.Equal(p.Addrs, addrsIn(before, p.Key)) {
			sel.renewConnect(p.Key)
		}
	}
	sel.selectSoon(now)
}

// addrsIn returns the addresses that a list has for a peer.
func addrsIn(list []Contact, k block.PublicKey) (addrs []string) {
	for _, c := range list {
		if c.Key == k {
			addrs = append(addrs, c.Addrs...)
		}
	}
	return addrs
}

// renewConnect repeats the Connect for a selected peer, which has new addresses or has returned.
func (sel *selector) renewConnect(k block.PublicKey) {
	if sel.wanted[k] {
		sel.net.emit(Connect{sel.withKnownAddrs(Contact{Key: k})})
	}
}

// canDial reports whether a peer may be dialled, and has a known address.
func (sel *selector) canDial(k block.PublicKey) bool {
	_, isEquivocator := sel.view.equivocators[k]
	if k == sel.cfg.Self || isEquivocator || !sel.cfg.mayDial(k) {
		return false
	}
	return len(sel.withKnownAddrs(Contact{Key: k}).Addrs) > 0
}

func (sel *selector) isMissing(k block.PublicKey) bool {
	m := sel.view.get(k)
	isLive := m != nil && m.isLive()
	return !isLive && sel.canDial(k)
}

// isLarge reports whether the live members are too many to all dial the same peer.
func (sel *selector) isLarge() bool { return sel.view.live > sel.cfg.FullMeshMax }

// selectMissing selects the missing peers that are dialled now. Neither a departure nor failed dials end the attempts.
func (sel *selector) selectMissing(now time.Time, want map[block.PublicKey]Contact) {
	if !now.Before(sel.retryDue) {
		sel.retryDue = now.Add(retryEvery)
		sel.retried = sel.drawRetries()
	}

	// If one of these answers, its connection lasts until the next draw. So the sides of a healed partition can exchange their views.
	for _, k := range sel.retried {
		if sel.canDial(k) {
			want[k] = Contact{Key: k}
		}
	}

	if sel.isLarge() {
		return
	}
	for _, k := range sel.sought() {
		want[k] = Contact{Key: k}
	}
}

// sought returns the missing ones among the orderers and the stored peers.
func (sel *selector) sought() []block.PublicKey {
	keys := slices.Clone(sel.cfg.Orderers)
	for _, c := range sel.stored {
		if !slices.Contains(keys, c.Key) {
			keys = append(keys, c.Key)
		}
	}
	return slices.DeleteFunc(keys, func(k block.PublicKey) bool { return !sel.isMissing(k) })
}

// retriers is the average number of members that draw the same missing peer at a time: if it has returned, it could not accept the
// connections of all. With 8, the probability that no member dials it is 1 in 3,000.
const retriers = 8

// drawRetries draws the peers to dial during the next retryEvery: at most one of the departed members, and in a large network this peer's
// share of the sought ones. Each of those has a draw of its own, so that many departed members do not delay it.
func (sel *selector) drawRetries() (drawn []block.PublicKey) {
	share := retriers / float64(sel.view.live)

	departed := sel.view.filter(func(m *member) bool { return m.departed() && !m.linked && len(m.Addrs) > 0 })
	if sel.rng.Float64() < share*float64(len(departed)) {
		drawn = append(drawn, departed[sel.rng.IntN(len(departed))].Owner)
	}

	if !sel.isLarge() {
		return drawn
	}
	for _, k := range sel.sought() {
		if sel.rng.Float64() < share {
			drawn = append(drawn, k)
		}
	}
	return drawn
}
