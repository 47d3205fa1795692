package p2p

import (
	"time"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/p2p/wire"
)

// genesisNetwork returns a network whose rules are always those of its genesis.
func genesisNetwork(g *genesis.Genesis) Network {
	state := chain.AtGenesis(g)
	return Network{ID: g.ID(), Name: g.ChainID, State: func() *chain.State { return state }, FormOf: g.EquivalentFile}
}

// withDeprecated applies Config.Genesis.
func (c Config) withDeprecated() Config {
	if c.Genesis != nil && c.Network.State == nil {
		c.Network = genesisNetwork(c.Genesis)
	}
	return c
}

// Account explains a member's state.
//
// Deprecated: use Diagnosis.
type Account struct {
	Member
	Known    bool
	Pause    time.Duration // Diagnosis.Interval
	Now      Judgement
	History  []Judgement
	Accusers int
	Voters   int
	TwoFaced bool // Diagnosis.Equivocated
}

// Account explains a peer's state.
//
// Deprecated: use Diagnose.
func (h *Host) Account(p wire.PeerID) Account {
	d := h.Diagnose(p)
	return Account{d.Member, d.Known, d.Interval, d.Now, d.History, d.Accusers, d.Voters, d.Equivocated}
}

// Ahead is the former name of ClockOffset.
//
// Deprecated: use ClockOffset.
func (h *Host) Ahead(p wire.PeerID) time.Duration { return h.ClockOffset(p) }

// Barred is the former name of ClockError.
//
// Deprecated: use ClockError.
func (h *Host) Barred() error { return h.ClockError() }

// Brought is the former name of Prefer.
//
// Deprecated: use Prefer.
func (h *Host) Brought(p wire.PeerID) { h.Prefer(p) }

// Chosen is the former name of Selected.
//
// Deprecated: use Selected.
func (h *Host) Chosen(p wire.PeerID) bool { return h.Selected(p) }

// Seeks is the former name of HasPeersToDial.
//
// Deprecated: use HasPeersToDial.
func (h *Host) Seeks() bool { return h.HasPeersToDial() }

// Tell is the former name of Broadcast.
//
// Deprecated: use Broadcast.
func (h *Host) Tell(name string, payload []byte) error { return h.Broadcast(name, payload) }

// KeptIncarnation is the former name of SavedIncarnation.
//
// Deprecated: use SavedIncarnation.
func KeptIncarnation(dir string) (uint64, error) { return SavedIncarnation(dir) }

// KeptNeighbours is the former name of SavedNeighbours.
//
// Deprecated: use SavedNeighbours.
func KeptNeighbours(dir string, g *genesis.Genesis) (int, error) {
	return SavedNeighbours(dir, genesisNetwork(g))
}
