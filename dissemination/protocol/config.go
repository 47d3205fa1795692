package protocol

import (
	"grapevine/dissemination/fresh"
	"grapevine/p2p/wire"
)

// Config configures a Peer. Its zero value is valid.
type Config struct {
	Fresh fresh.Config
	// Self is the ID of this peer.
	Self wire.PeerID
	// FullMeshMax is the largest number of members that form a full mesh; zero means wire.FullMeshMax. It must be
	// the same at all peers.
	FullMeshMax int
	// NoCatchup disables catch-up, for comparison. Then a peer that falls behind depends on push and pull alone.
	NoCatchup bool

	// Deprecated: use FullMeshMax, which takes precedence.
	Full int
	// Producer has no effect. The driver takes the orderers from the chain.
	//
	// Deprecated: call Peer.SetOrderers.
	Producer wire.PeerID
}
