package observe

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	// maxAhead and maxBehind are the maximum distances of a reported height above and below the greatest announced
	// height. Older blocks arrive only at peers that catch up, and are not interesting to viewers.
	maxAhead  = 64
	maxBehind = 4096
	// maxClockSkew is how far in the future a reported arrival may be, by this peer's clock.
	maxClockSkew = time.Second
	// maxNames is the maximum number of peers whose short IDs are kept.
	maxNames = 16 << 10
)

// view is the part of an observer's state that decides which reports are new and plausible.
type view struct {
	self     wire.PeerID
	names    map[uint64]wire.PeerID       // peer IDs by short ID
	top      uint64                       // greatest height of a block that was announced or accepted
	reported map[wire.PeerID]heightWindow // which arrivals have been reported, by peer
}

func newView(self wire.PeerID) view {
	v := view{self: self, reported: map[wire.PeerID]heightWindow{}}
	v.setNames(make(map[uint64]wire.PeerID, wire.UsualNeighbours), nil)
	return v
}

// setNames sets the members' peer IDs, by short ID.
func (v *view) setNames(names map[uint64]wire.PeerID, neighbours []*neighbour) {
	v.names = names
	v.names[message.ShortPeerID(v.self)] = v.self
	for _, n := range neighbours {
		v.names[n.shortID] = n.id
	}
	maps.DeleteFunc(v.reported, func(id wire.PeerID, _ heightWindow) bool { return v.names[message.ShortPeerID(id)] != id })
}

// peerUp adds a neighbour. Its short ID stays known after it has disconnected, since other peers may still report its
// arrivals.
func (v *view) peerUp(n *neighbour, neighbours []*neighbour) {
	v.names[n.shortID] = n.id
	if len(v.names) > maxNames { // forget all peers except the neighbours
		v.setNames(map[uint64]wire.PeerID{}, neighbours)
	}
}

// peerDown removes a neighbour. From now on other peers' reports about this neighbour are accepted.
func (v *view) peerDown(id wire.PeerID) {
	if w, ok := v.reported[id]; ok {
		w.reportedItself = false
		v.reported[id] = w
	}
}

// accept returns the new and plausible arrivals of a neighbour's report. Own holds the arrivals at this peer, for
// comparison.
func (v *view) accept(now time.Time, from *neighbour, list []message.Arrived, own []ownArrival) (out []arrival.Reported) {
	for _, a := range list {
		peer := from.id
		if a.Peer != 0 {
			peer = v.names[a.Peer]
		}
		w := v.reported[peer]
		isOwnReport := peer == from.id
		switch {
		case peer == "": // the short ID is unknown
			continue
		case !isOwnReport && (w.reportedItself || peer == v.self): // the peer reports its own arrivals, or is this peer
			continue
		case !v.plausible(now, a, own) || !w.add(a.Height):
			continue
		}
		w.reportedItself = isOwnReport
		v.reported[peer] = w
		report := arrival.Reported{Peer: peer, Reporter: from.id, Accepted: arrival.Accepted{Height: a.Height, Latency: a.Latency}}
		binary.LittleEndian.PutUint64(report.ID[:], a.ShortBlockID) // the first 8 bytes of the ID
		report.Via, report.From, report.Hop = a.Via, v.names[a.From], a.Hop
		report.HasDetails, report.Wait, report.Newcomer = a.Details.Known, a.Details.Wait, a.Details.Newcomer
		out = append(out, report)
	}
	return out
}

// plausible reports whether a reported arrival is consistent with the blocks that this peer knows.
func (v *view) plausible(now time.Time, a message.Arrived, own []ownArrival) bool {
	if a.Height > v.top+maxAhead || a.Height+maxBehind < v.top {
		return false
	}
	i, known := slices.BinarySearchFunc(own, a.Height, func(b ownArrival, h uint64) int { return cmp.Compare(b.Height, h) })
	if !known { // nothing to compare the report with
		return true
	}
	arrivedAt := own[i].blockTime.Add(a.Latency)
	return a.ShortBlockID == own[i].ShortBlockID && !arrivedAt.After(now.Add(maxClockSkew))
}

// heightWindow records which of a peer's last 64 heights have been reported.
type heightWindow struct {
	reportedItself bool   // the peer, a neighbour, reports its own arrivals, and other peers' reports about it are ignored
	top            uint64 // greatest reported height
	seen           uint64 // bit i is set if height top-i has been reported
}

// add adds a height, and reports whether it is new.
func (w *heightWindow) add(height uint64) bool {
	if height > w.top {
		w.seen = w.seen<<min(height-w.top, 64) | 1
		w.top = height
		return true
	}
	bit := uint64(1) << min(w.top-height, 64) // zero if the height is below the window
	if bit == 0 || w.seen&bit != 0 {
		return false
	}
	w.seen |= bit
	return true
}
