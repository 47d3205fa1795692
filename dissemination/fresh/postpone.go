package fresh

import (
	"slices"
	"time"

	"grapevine/p2p/wire"
)

// Sending describes how this peer sends the shards of a block that it has produced. It is zero for a block without coding.
type Sending struct {
	NoShards      bool          // the block is announced with its ID list: see Engine.Plan
	PlannedShards int           // number of the body's leaves that are sent unrequested
	Idle          []wire.PeerID // neighbours that relay no shards
	IdleWait      time.Duration // how long the announcements to Idle wait, so that the shards leave before them
}

// postponed holds the announcements of this peer's last block that have not been sent yet.
type postponed struct {
	block *entry
	to    []wire.PeerID
	at    time.Time // when to send them; zero: there are none
}

// postponeIdle postpones the announcements of a block to idle neighbours, and returns the other receivers.
func (a *announcer) postponeIdle(now time.Time, b *entry, to []wire.PeerID, sending Sending) (others []wire.PeerID) {
	if len(sending.Idle) == 0 {
		return to
	}

	for _, p := range to {
		if slices.Contains(sending.Idle, p) {
			a.postponed = postponed{block: b, to: append(a.postponed.to, p), at: now.Add(sending.IdleWait)}
		} else {
			others = append(others, p)
		}
	}
	return others
}

// announcePostponed sends the postponed announcements to the neighbours that are still there, unless the block is forgotten.
func (a *announcer) announcePostponed() {
	x := a.postponed
	a.postponed = postponed{}
	if x.block != nil && a.blocks[x.block.block.ID] == x.block {
		a.announce(x.block, "", slices.DeleteFunc(x.to, func(p wire.PeerID) bool { return a.byID[p] == nil }))
	}
}
