package p2p

import (
	"time"

	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// Census has totals that are cheap to determine, even if there are many members.
type Census struct {
	Alive  int                   // number of live members, this host included
	Chains map[wire.PeerID]Chain // the neighbours' ledgers

	// Deprecated: use the tips in Chains.
	Heights map[wire.PeerID]uint64
}

// Chain describes which blocks a member's ledger has.
type Chain struct {
	Tip, Base uint64 // heights of the last and the first block
}

// Census returns the current totals. It returns the zero value unless the host runs.
func (h *Host) Census() Census { return query(h, h.census) }

func (h *Host) census(time.Time) Census {
	c := Census{Alive: h.members.Size(), Chains: map[wire.PeerID]Chain{}, Heights: map[wire.PeerID]uint64{}}
	for _, l := range h.table.neighbourLinks() {
		p, hello := l.peer, l.peerHello()
		c.Chains[p] = Chain{hello.Tip, hello.Base}
		if m, ok := h.members.Member(l.key()); ok && m.Height >= hello.Tip { // otherwise the record is older than the connection
			c.Chains[p] = Chain{m.Height, m.Base}
		}
		c.Heights[p] = c.Chains[p].Tip
	}
	return c
}

// KnownMembers returns the number of live members and of unverified ones: see membership.Core.Known. It returns zero unless the host runs.
func (h *Host) KnownMembers() int {
	return query(h, func(time.Time) int { return h.members.Known() })
}

// Totals are sums over all live members, this host included.
type Totals struct {
	FromView  membership.Totals // computed from the membership table
	Estimated membership.Totals // estimated by push-sum
	Known     bool              // whether Estimated is valid, that is, push-sum has completed an epoch

	// Deprecated: use FromView.
	Seen membership.Totals
}

// Totals returns the sums. It returns the zero value unless the host runs.
func (h *Host) Totals() Totals {
	return query(h, func(time.Time) Totals {
		t := Totals{FromView: h.members.Totals()}
		t.Estimated, t.Known = h.members.Estimate()
		t.Seen = t.FromView
		return t
	})
}
