// Package emulation gives the real peers of a testnet emulated links, by the model of package link. It wraps each peer's UDP socket,
// so it needs no privileges.
//
//	DIR/testnet-links/links.json   the Table, which commands change and peers poll
//	DIR/testnet-links/peer-0.json  a peer's State; the peer locks the file while it runs
//
// A sender does not hold a packet back. It sends it at once, with the time at which it leaves the uplink, and the receiver holds it
// until it is due. So a packet waits for only one timer, a busy machine does not overflow the emulated queues, and packets in flight
// outlive their sender.
//
// Invariants:
//
//   - A peer has one socket, which exchanges packets only with the peers of the table. So nothing can bridge a cut.
//   - When Change returns without an error, every running peer follows the new table.
//
// This package is for contributors.
package emulation

import (
	"net/netip"
	"slices"
	"time"

	"grapevine/internal/p2p/link"
)

// Table has the links of a testnet.
type Table struct {
	Revision uint64    `json:"revision"` // incremented by each change of the table
	Usual    link.Link `json:"usual"`    // the link of a peer without faults
	Peers    []Peer    `json:"peers"`
}

// Peer is a row of a Table.
type Peer struct {
	ID      string         `json:"id"`
	Address netip.AddrPort `json:"address"`
	Link    link.Link      `json:"link"`
	Jitter  time.Duration  `json:"jitter_ns,omitzero"` // Link.Jitter, where the peers of all releases read it
	// From, unless it is empty, has the path from each peer, in place of link.Between. Scenarios need it for regions and faults.
	From []link.Path `json:"from,omitempty"`
}

// Path returns the path from one peer to another.
func (t *Table) Path(from, to int) link.Path {
	if paths := t.Peers[to].From; from < len(paths) {
		return paths[from]
	}
	return link.Between(t.Peers[from].Link, t.Peers[to].Link)
}

// SetLink replaces a peer's link.
func (t *Table) SetLink(peer int, l link.Link) {
	t.Peers[peer].Link = l
	t.Peers[peer].Jitter = l.Jitter
}

// Cut moves peers to a new side, on which they reach each other and no others.
func (t *Table) Cut(peers []int) {
	unused := 0
	for _, p := range t.Peers {
		unused = max(unused, p.Link.Side+1)
	}
	for _, i := range peers {
		t.Peers[i].Link.Side = unused
	}
}

// Sides returns the groups of peers that reach each other, in the order of their first peers.
func (t *Table) Sides() [][]int {
	var sides [][]int
	for i, p := range t.Peers {
		at := slices.IndexFunc(sides, func(side []int) bool { return t.Peers[side[0]].Link.Side == p.Link.Side })
		if at < 0 {
			sides = append(sides, []int{i})
		} else {
			sides[at] = append(sides[at], i)
		}
	}
	return sides
}

// peerAt returns the number of the peer with an address, or -1.
func (t *Table) peerAt(address netip.AddrPort) int {
	address = netip.AddrPortFrom(address.Addr().Unmap(), address.Port())
	return slices.IndexFunc(t.Peers, func(p Peer) bool { return p.Address == address })
}
